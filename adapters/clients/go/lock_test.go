package tenure_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

func forceUnlock(t *testing.T, lock *tenure.Lock) {
	body := map[string]any{"fence": lock.Fence(), "hard": true, "reason": "test"}
	expect(t, c.Request(ctx, "POST", "/v1/locks/"+url.PathEscape(lock.Name())+":force-unlock", body, nil), nil)
}

func TestALockOutlivesTheContextOfItsClaim(t *testing.T) {
	type key struct{}
	short, cancel := context.WithCancel(context.WithValue(ctx, key{}, 7))
	lock := must(c.Lock(short, t.Name()))
	cancel()
	expect(t, lock.Context().Err(), nil)
	equal(t, lock.Context().Value(key{}), any(7))
	expect(t, lock.Release(short), nil)
	expect(t, context.Cause(lock.Context()), tenure.ErrReleased)
	equal(t, must(c.Inspect(ctx, t.Name())).Locked(), false)
}

func TestASuspendEndsTheContext(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(own, derived context.Context){
		"Err":     func(own, _ context.Context) { expect(t, own.Err(), context.Canceled) },
		"Done":    func(own, _ context.Context) { own.Done() },
		"derived": func(_, derived context.Context) { <-derived.Done() },
	} {
		client := server.Client(t)
		suspend := tenure.Suspendable(client)
		lock := must(client.Lock(ctx, t.Name()+name, tenure.TTL(time.Hour)))
		derived, cancel := context.WithTimeout(lock.Context(), time.Minute)
		suspend(time.Hour - 7*time.Second) // the margin is 4 s, and the drift 3.6 s
		notice(lock.Context(), derived)
		expect(t, context.Cause(derived), tenure.ErrLost)
		cancel()
	}
}

func TestALostLockIsReleasedUnlessItHasALockDelay(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		client, name := server.Client(t), fmt.Sprint(t.Name(), delay)
		suspend := tenure.Suspendable(client)
		lock := must(client.Lock(ctx, name, tenure.LockDelay(delay)))
		suspend(time.Minute)
		expect(t, lock.Release(ctx), tenure.ErrLost)
		awaitState(t, name, func(s tenure.State) bool { return s.Locked() == (delay > 0) })
	}
}

func TestALockDelayKeepsOthersOut(t *testing.T) {
	lock := must(c.Lock(ctx, t.Name(), tenure.LockDelay(time.Minute)))
	forceUnlock(t, lock)
	expect(t, lock.Release(ctx), tenure.ErrLost)
	_, err := c.Lock(ctx, t.Name(), tenure.Wait(0))
	expect(t, err, tenure.ErrNotAcquired)
	equal(t, must(c.Inspect(ctx, t.Name())).Delayed, true)
}

func TestALockWithoutRenewalsSurvivesALongWait(t *testing.T) {
	first, client := must(c.Lock(ctx, t.Name())), server.Client(t)
	suspend := tenure.Suspendable(client)
	go func() {
		awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 1 })
		suspend(15 * time.Second)
		first.Release(ctx)
	}()
	lock := must(client.Lock(ctx, t.Name(), tenure.NoRenew()))
	suspend(15 * time.Second)
	expect(t, lock.Err(), nil)
}

func TestAdoption(t *testing.T) {
	for name, option := range map[string]tenure.Option{"static": tenure.Static(), "lease": tenure.TTL(time.Hour)} {
		old, heir := server.Client(t), server.Client(t)
		suspend := tenure.Suspendable(heir)
		first := must(old.Lock(ctx, t.Name()+name, option))
		old.Close()
		equal(t, errors.Is(first.Err(), tenure.ErrLost), name == "lease")
		lock := must(heir.Adopt(ctx, first.Name(), first.Token()))
		equal(t, lock.Fence(), first.Fence())
		suspend(48 * time.Hour)
		equal(t, lock.Err() == nil, name == "static")
		forceUnlock(t, lock)
		_, err := heir.Adopt(ctx, first.Name(), first.Token())
		expect(t, err, tenure.ErrLost)
	}
}

func TestALockThatEndsWithAConnectionIsNotAdopted(t *testing.T) {
	t.Parallel()
	res := must(http.Post(server.URL+"/v1/locks/connected?ttl=connection", "", nil))
	defer res.Body.Close()
	var connected struct{ Token string }
	expect(t, json.NewDecoder(res.Body).Decode(&connected), nil)
	refusal := make(chan error)
	go func() {
		_, err := c.Adopt(ctx, "connected", connected.Token)
		refusal <- err
	}()
	lookalike := must(c.Lock(ctx, t.Name(), tenure.TTL(10*time.Second), tenure.NoRenew()))
	expect(t, must(c.Adopt(ctx, t.Name(), lookalike.Token())).Release(ctx), nil)
	if err := <-refusal; !strings.Contains(fmt.Sprint(err), "ttl=connection") {
		t.Fatal(err)
	}
}

func TestAnAdoptedLeaseIsRenewed(t *testing.T) {
	m := newMock(t, ok(`{"lock":"a","fence":1,"held":true}`), ok(`{"ttl_ms":60000}`), ok(`{"ttl_ms":60000}`))
	client := newClient(t, tenure.Config{URLs: []string{m.URL}})
	suspend := tenure.Suspendable(client)
	t.Parallel()
	lock := must(client.Adopt(ctx, "a", "1.0"))
	suspend(30 * time.Second)
	for _, method := range []string{"POST", "PATCH", "PATCH"} {
		equal(t, (<-m.requests).Method, method)
	}
	expect(t, lock.Err(), nil)
}

func TestAWaitUnderTheLocksOwnContextIsRefused(t *testing.T) {
	refused := func(ctx context.Context, name string, options ...tenure.Option) {
		t.Helper()
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := c.Lock(ctx, name, options...)
		expect(t, err, tenure.ErrDeadlock)
	}
	pairs := must(c.Lock(ctx, tenure.Pairs{"env": "nested"}.String()))
	refused(pairs.Context(), pairs.Name())
	adopted := must(c.Adopt(ctx, pairs.Name(), pairs.Token()))
	refused(adopted.Context(), pairs.Name(), tenure.Shared())
	permits := must(c.LockAll(ctx, []string{"nested/1", "nested/2"}, tenure.Capacity(3), tenure.Permits(2)))
	refused(permits.Context(), "nested/2", tenure.Capacity(3), tenure.Permits(2))
	expect(t, c.WithLock(permits.Context(), "nested/1", func(ctx context.Context, _ *tenure.Lock) error {
		refused(ctx, "nested/2")
		return nil
	}, tenure.Capacity(3)), nil)
	_, err := c.Lock(pairs.Context(), pairs.Name(), tenure.Wait(time.Millisecond))
	expect(t, err, tenure.ErrNotAcquired)
}

func TestAWaitThatCanOutlastTheLockOnlyWarns(t *testing.T) {
	lines := make(logLines, 10)
	client := newClient(t, tenure.Config{Logger: lines.logger()})
	for name, detach := range map[string]func(context.Context) context.Context{
		"uncancelled": context.WithoutCancel,
		"inner": func(ctx context.Context) context.Context {
			return must(client.Lock(ctx, t.Name(), tenure.Static())).Context()
		},
	} {
		outer := must(client.Lock(ctx, name))
		go func() {
			for !strings.Contains(<-lines, "may wait forever") {
			}
			outer.Release(ctx)
		}()
		expect(t, must(client.Lock(detach(outer.Context()), name)).Release(ctx), nil)
	}
}

func TestABlockedLogHandlerDelaysNeitherARenewalNorALoss(t *testing.T) {
	m := newMock(t, ok(granted), refuse(503, "no-quorum"), ok(`{"ttl_ms":30000,"warnings":["mind the gap"]}`))
	logger := slog.New(slog.NewTextHandler(make(logLines), &slog.HandlerOptions{Level: slog.LevelDebug}))
	client := newClient(t, tenure.Config{URLs: []string{m.URL}, Logger: logger})
	suspend := tenure.Suspendable(client)
	lock := must(client.Lock(ctx, "a"))
	expect(t, tenure.Renew(lock, time.Second), nil)
	suspend(time.Minute)
	<-lock.Context().Done()
}

func TestRenewalsDoNotAskForATraceparent(t *testing.T) {
	var calls atomic.Int64
	client := newClient(t, tenure.Config{Traceparent: func(context.Context) string { calls.Add(1); return "" }})
	lock := must(client.Lock(ctx, t.Name()))
	before := calls.Load()
	expect(t, tenure.Renew(lock, time.Second), nil)
	equal(t, calls.Load(), before)
}

func TestARepeatedNameCountsOnce(t *testing.T) {
	expect(t, must(c.LockAll(ctx, []string{"{twice}:1", "{twice}:2", "{twice}:1"})).Release(ctx), nil)
}

func TestTheCauseOfAContextIsNotTheOutcomeOfTheClaim(t *testing.T) {
	for _, cause := range []error{tenure.ErrLost, &tenure.Error{Code: "held"}} {
		ended, cancel := context.WithCancelCause(ctx)
		cancel(cause)
		_, _, err := c.TryLock(ended, t.Name(), tenure.Wait(time.Hour))
		expect(t, err, context.Canceled)
		expect(t, err, cause)
	}
}

func TestWithLock(t *testing.T) {
	t.Parallel()
	short, cancel := context.WithCancel(ctx)
	expect(t, c.WithLock(short, t.Name(), func(ctx context.Context, _ *tenure.Lock) error {
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}), context.Canceled)

	func() {
		defer func() { equal(t, recover(), any("bug")) }()
		c.WithLock(ctx, t.Name(), func(context.Context, *tenure.Lock) error { panic("bug") }, tenure.Wait(0))
	}()

	expect(t, c.WithLock(ctx, t.Name(), func(ctx context.Context, lock *tenure.Lock) error {
		forceUnlock(t, lock)
		<-ctx.Done()
		return nil
	}, tenure.Wait(0), tenure.TTL(3*time.Second)), tenure.ErrLost)
}

func TestCloseEndsAWait(t *testing.T) {
	defer must(c.Lock(ctx, t.Name())).Release(ctx)
	client := server.Client(t)
	go func() {
		awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 1 })
		client.Close()
	}()
	_, err := client.Lock(ctx, t.Name())
	expect(t, err, tenure.ErrClosed)
	awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 0 })
}

func TestADroppedLockIsReported(t *testing.T) {
	lines := make(logLines, 10)
	must(newClient(t, tenure.Config{Logger: lines.logger()}).Lock(ctx, t.Name()))
	runtime.GC()
	if line := <-lines; !strings.Contains(line, "without releasing") || !strings.Contains(line, t.Name()) {
		t.Fatal(line)
	}
}

func TestNamesAndPairsNeedNoEscaping(t *testing.T) {
	const text = "o\"hara\\, x=\"1\n{5u8}"
	names := []string{".", "..", "{tenant}:7", "a//b/../c:verify", "q", tenure.Quote(`"q"`), tenure.Quote(text), tenure.Pairs{"a b": text}.String()}
	for _, name := range names {
		lock := must(c.Lock(ctx, name, tenure.Wait(0)))
		defer func() { expect(t, lock.Release(ctx), nil) }()
		equal(t, must(c.Inspect(ctx, name)).Holders[0].Fence, lock.Fence())
	}
	must(c.Push(ctx, "quoting", nil, tenure.Channel(tenure.Pairs{"user": text})))
	item := must(c.Take(ctx, "quoting", tenure.Selector("user="+tenure.Quote(text)), tenure.Wait(0)))
	expect(t, item.Done(ctx), nil)
}

func TestSeveralSemaphores(t *testing.T) {
	lock := must(c.LockAll(ctx, []string{t.Name() + "1", t.Name() + "2"}, tenure.Capacity(3), tenure.Permits(2)))
	defer lock.Release(ctx)
	equal(t, must(c.Inspect(ctx, t.Name()+"2")).Holders[0].Permits, 2)
}

func TestBadClaimsAreRefused(t *testing.T) {
	for want, claim := range map[string]func() (any, error){
		"needs the name": func() (any, error) { return c.LockAll(ctx, nil) },
		"not empty":      func() (any, error) { return c.Lock(ctx, "") },
		"UTF-8":          func() (any, error) { return c.LockAll(ctx, []string{"a", "\xff"}) },
		"30ns":           func() (any, error) { return c.Lock(ctx, "a", tenure.TTL(30)) },
		"negative":       func() (any, error) { return c.Lock(ctx, "a", tenure.LockDelay(-1)) },
		"unknown-field":  func() (any, error) { return c.Take(ctx, "a", tenure.Shared()) },
		"slash":          func() (any, error) { return nil, c.Request(ctx, "GET", "v1/locks", nil, nil) },
		"be escaped":     func() (any, error) { return nil, c.Request(ctx, "GET", "/v1/locks?prefix=a b", nil, nil) },
		"escape":         func() (any, error) { return nil, c.Request(ctx, "GET", "/%", nil, nil) },
	} {
		if _, err := claim(); err == nil || errors.Is(err, tenure.ErrUnavailable) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAnItemEndsInOneWay(t *testing.T) {
	data := "\x00\xff"
	must(c.Push(ctx, "endings", []byte(data), tenure.Channel(nil), tenure.Attempts(tenure.Unlimited),
		tenure.Priority(3), tenure.RetryAtBack(), tenure.Replace(), tenure.Delay(time.Millisecond)))
	item := must(c.Take(ctx, "endings", tenure.Order("priority")))
	equal(t, string(item.Data), data)
	expect(t, item.Fail(ctx, errors.New(strings.Repeat("ä", 500))), nil)
	expect(t, item.Done(ctx), tenure.ErrReleased)

	must(c.Push(ctx, "deferred", nil))
	item = must(c.Take(ctx, "deferred"))
	expect(t, item.Done(item.Context()), nil)
	expect(t, item.Release(ctx), nil)
	expect(t, item.Done(ctx), nil)
	expect(t, item.Fail(ctx, nil), nil)
}
