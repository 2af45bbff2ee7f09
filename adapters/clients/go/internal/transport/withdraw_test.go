package transport

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// abandon withdraws claims whose outcome is unknown.
func (c *client) abandon(count int, isStatic bool) {
	var calls sync.WaitGroup
	for range count {
		claim := c.newClaim()
		claim.unsettled.Store(1)
		calls.Add(1)
		go func() {
			defer calls.Done()
			c.Withdraw(ctx, claim, "a claim", isStatic)
		}()
	}
	calls.Wait()
}

func TestOnlyAClaimThatMayHaveHadAnEffectIsWithdrawn(t *testing.T) {
	t.Parallel()
	refused := Refuse(503, "no-quorum")
	for _, test := range []struct {
		first       http.HandlerFunc
		withdrawals int64
	}{{refused, 0}, {Refuse(500, "outcome-unknown"), 1}, {HangUp, 1}, {Reply(504, "text/html", ""), 1}} {
		var withdrawals atomic.Int64
		var client *client
		m := NewMock(t, test.first, func(w http.ResponseWriter, r *http.Request) {
			client.suspend(time.Minute) // the end of the patience
			refused(w, r)
		}, func(w http.ResponseWriter, r *http.Request) {
			if withdrawals.Add(1); r.Header.Get("Sent-After") != "" || r.ContentLength != 0 {
				t.Error("a withdrawal has Sent-After or a body")
			}
			OK(`{"ended":true}`)(w, r)
		})
		client = clientOf(t, 0, m)
		claim := client.newClaim()
		claim.WaitsUntil = 0
		Expect(t, client.do(ctx, claim), ErrUnavailable)
		client.Withdraw(ctx, claim, "a claim", false)
		Equal(t, len(client.Close(time.Minute)), 0)
		Equal(t, withdrawals.Load(), test.withdrawals)
	}
}

func TestInAnOutageOneWithdrawalIsSentAtATime(t *testing.T) {
	t.Parallel()
	const claims, failures = 300, 6
	var handlers []http.HandlerFunc
	for range failures {
		handlers = append(handlers, Refuse(503, "no-quorum"))
	}
	m := NewMock(t, append(handlers, OK(`{}`))...)
	client := clientOf(t, 0, m)
	client.abandon(claims, false)
	Equal(t, len(client.Close(time.Minute)), 0)
	keys := map[string]bool{}
	for at := 0; len(m.Requests) > 0; at++ {
		if keys[(<-m.Requests).Header.Get("Idempotency-Key")] = true; at == failures {
			Equal(t, len(keys), 1)
		}
	}
	Equal(t, len(keys), claims)
}

func TestWhenAnOutageBeginsOneWithdrawalGoesOn(t *testing.T) {
	t.Parallel()
	queued, allOpen := make(chan struct{}), make(chan struct{})
	m := NewMock(t, func(w http.ResponseWriter, r *http.Request) { <-queued; served(w, r) },
		func(w http.ResponseWriter, r *http.Request) { <-allOpen; Refuse(503, "no-quorum")(w, r) })
	client := clientOf(t, 0, m)
	client.latency.Store(int64(maxTimeout)) // so that the first attempt lasts
	client.abandon(100, false)
	close(queued)
	for range 1 + withdrawalsAtOnce {
		<-m.Requests
	}
	close(allOpen)
	key := (<-m.Requests).Header.Get("Idempotency-Key")
	for range 3 {
		Equal(t, (<-m.Requests).Header.Get("Idempotency-Key"), key)
	}
}

func TestOnlyTheWithdrawalOfAStaticLockOutlastsAMinute(t *testing.T) {
	t.Parallel()
	for isStatic, want := range map[bool]int{false: 1, true: 2} {
		var client *client
		m := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
			client.suspend(time.Hour)
			Refuse(503, "no-quorum")(w, r)
		}, served)
		client = clientOf(t, 0, m)
		client.abandon(1, isStatic)
		Equal(t, len(client.Close(time.Minute)), 0)
		Equal(t, len(m.Requests), want)
	}
}

func TestServersThatCannotWithdrawCauseOneWarning(t *testing.T) {
	for _, refusal := range []http.HandlerFunc{Refuse(404, "not-found"), Refuse(400, "invalid")} {
		m, lines := NewMock(t, refusal), make(LogLines, 10)
		client := newClient(t, settings.Arguments{URLs: []string{m.URL}}, Options{Log: lines.Logger()})
		client.abandon(3, false)
		Equal(t, len(client.Close(time.Minute)), 0)
		Equal(t, len(m.Requests), 3)
		Mentions(t, <-lines, "could not be withdrawn")
		Equal(t, len(lines), 0)
	}
}

func TestAStaticLockThatMayBeLeftIsNamedBeforeItsWithdrawalEnds(t *testing.T) {
	lines := make(LogLines) // it blocks until the test reads it
	client := newClient(t, settings.Arguments{URLs: []string{NewMock(t, Refuse(404, "not-found")).URL}}, Options{Log: lines.Logger()})
	for _, name := range []string{"a claim for x", "a claim for y"} {
		claim := client.newClaim()
		claim.unsettled.Store(1)
		client.Withdraw(ctx, claim, name, true)
		Mentions(t, client.tasks.await(0), name)
		Mentions(t, <-lines, name, "force-unlock")
	}
}

func TestTheQueueIsBoundedAndEndsWithTheClient(t *testing.T) {
	t.Parallel()
	client := clientOf(t, 0, NewMock(t, Silence))
	client.abandon(maxWithdrawals+5, true)
	Equal(t, len(client.Close(0)), maxWithdrawals)
	Equal(t, len(client.tasks.await(time.Minute)), 0)
}
