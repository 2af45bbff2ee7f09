package tenure_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func TestARefusedRenewalLeavesTheLockAsItWas(t *testing.T) {
	client := server.Client(t)
	suspend := tenure.Suspendable(client)
	leased := Must(client.Lock(ctx, t.Name(), tenure.TTL(time.Hour), tenure.NoRenew()))
	static := Must(client.Lock(ctx, t.Name()+"/static", tenure.Static()))
	Mentions(t, leased.Renew(ctx, 30), "30*time.Second")
	Mentions(t, leased.Renew(ctx, -time.Second), "below 500ms")
	Mentions(t, leased.Renew(ctx, 1<<63-1), "bad-value")
	Mentions(t, static.Renew(ctx, time.Second), "not-leased")
	suspend(time.Minute)
	Expect(t, leased.Release(ctx), nil)
	Expect(t, static.Release(ctx), nil)
	Expect(t, leased.Renew(ctx, 0), tenure.ErrReleased)
}

func TestARenewalFindsALoss(t *testing.T) {
	lock := Must(c.Lock(ctx, t.Name(), tenure.NoRenew()))
	forceUnlock(t, lock)
	Expect(t, lock.Renew(ctx, 0), tenure.ErrLost)
	Expect(t, lock.Err(), tenure.ErrLost)
}

func TestARenewalKeepsTheMinimumTime(t *testing.T) {
	m := NewMock(t, OK(Granted))
	lock := Must(clientOf(t, time.Minute, m).Lock(ctx, "a", tenure.AtLeast(time.Minute)))
	Expect(t, lock.Renew(ctx, time.Second), nil)
	<-m.Requests
	Mentions(t, BodyOf(<-m.Requests), `"ttl":"60000ms"`)
}

func TestRenewalsOfALockDoNotOverlapAndEndWithIt(t *testing.T) {
	m := NewMock(t, OK(Granted), func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "PATCH" && BodyOf(r) == "" {
			Silence(w, r)
		}
		OK(Granted)(w, r)
	})
	lock, first := Must(clientOf(t, time.Hour, m).Lock(ctx, "a")), make(chan error)
	<-m.Requests
	go func() { first <- lock.Renew(ctx, 0) }()
	<-m.Requests
	short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	Expect(t, lock.Renew(short, time.Minute), context.DeadlineExceeded)
	Expect(t, lock.Release(ctx), nil)
	Expect(t, <-first, tenure.ErrReleased)
}
