package tenure_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

func TestAReleaseAfterCloseLeavesALeaseToItsAdopter(t *testing.T) {
	old := server.Client(t)
	first := must(old.Lock(ctx, t.Name()))
	old.Close()
	adopted := must(c.Adopt(ctx, first.Name(), first.Token()))
	expect(t, first.Release(ctx), tenure.ErrLost)
	expect(t, adopted.Release(ctx), nil)
}

func TestAStaticLockIsReleasedAfterClose(t *testing.T) {
	client := server.Client(t)
	own := must(client.Lock(ctx, t.Name(), tenure.Static()))
	adopted := must(client.Adopt(ctx, "bequest", must(c.Lock(ctx, "bequest", tenure.Static())).Token()+"\n"))
	client.Close()
	for _, lock := range []*tenure.Lock{own, adopted} {
		expect(t, lock.Release(ctx), nil)
		equal(t, must(c.Inspect(ctx, lock.Name())).Locked(), false)
	}
}

func TestAReleaseOutlastsAContextThatEndsDuringIt(t *testing.T) {
	short, cancel := context.WithCancel(ctx)
	m := newMock(t, ok(granted), func(w http.ResponseWriter, r *http.Request) { cancel(); refuse(503, "no-quorum")(w, r) }, ok(`{}`))
	expect(t, must(clientOf(t, 0, m).Lock(ctx, "a")).Release(short), nil)
}

func TestAReleaseReturnsAtItsDeadlineAndGoesOn(t *testing.T) {
	t.Parallel()
	returned := make(chan struct{})
	m := newMock(t, ok(granted), func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-returned:
			refuse(503, "no-quorum")(w, r)
		case <-r.Context().Done():
		}
	}, ok(`{}`))
	lock := must(clientOf(t, 0, m).Lock(ctx, "a"))
	derived, cancel := context.WithTimeout(lock.Context(), 100*time.Millisecond)
	defer cancel()
	expect(t, lock.Release(derived), context.DeadlineExceeded)
	close(returned)
	for _, method := range []string{"POST", "DELETE", "DELETE"} {
		equal(t, (<-m.requests).Method, method)
	}
	expect(t, lock.Release(ctx), nil)
}

func TestAReleaseGivesUpAfterTheLease(t *testing.T) {
	t.Parallel()
	client := clientOf(t, time.Hour, newMock(t, ok(granted), silence))
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	expect(t, must(client.Lock(ctx, "a", tenure.TTL(2*time.Second))).Release(limited), tenure.ErrUnavailable)
}

func TestAReleaseAllowsForASlowNetwork(t *testing.T) {
	t.Parallel()
	suspends := make(chan func(time.Duration), 2)
	slowly := func(handler http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { (<-suspends)(3 * time.Second); handler(w, r) }
	}
	client := clientOf(t, 0, newMock(t, slowly(ok(granted)), slowly(refuse(503, "no-quorum")), ok(`{}`)))
	suspend := tenure.Suspendable(client)
	suspends <- suspend
	suspends <- suspend
	lock := must(client.Lock(ctx, "a", tenure.TTL(5*time.Second), tenure.Wait(0), tenure.NoRenew()))
	expect(t, lock.Release(ctx), nil)
}

func TestFailAfterReleaseDoesNothing(t *testing.T) {
	m := newMock(t, ok(granted), ok(`{}`), refuse(409, "not-held"))
	item := must(clientOf(t, 0, m).Take(ctx, "q"))
	expect(t, item.Release(ctx), nil)
	expect(t, item.Fail(ctx, nil), nil)
	expect(t, item.Done(ctx), tenure.ErrReleased)
	equal(t, len(m.requests), 2)
}

func TestALostItemIsFailedOnceAndNotRemoved(t *testing.T) {
	m := newMock(t, ok(granted), ok(`{}`))
	client := clientOf(t, 0, m)
	suspend := tenure.Suspendable(client)
	item := must(client.Take(ctx, "q"))
	suspend(time.Minute)
	expect(t, item.Done(ctx), tenure.ErrLost)
	expect(t, item.Release(ctx), tenure.ErrLost)
	<-m.requests
	equal(t, (<-m.requests).URL.Path, "/v1/locks/a:fail")
	equal(t, len(m.requests), 0)
}
