package tenure_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func forceUnlock(t *testing.T, lock *tenure.Lock) {
	body := map[string]any{"fence": lock.Fence(), "hard": true, "reason": "test"}
	Expect(t, c.Request(ctx, "POST", "/v1/locks/"+url.PathEscape(lock.Name())+":force-unlock", body, nil), nil)
}

func TestALockOutlivesTheContextOfItsClaim(t *testing.T) {
	type key struct{}
	short, cancel := context.WithCancel(context.WithValue(ctx, key{}, 7))
	lock := Must(c.Lock(short, t.Name()))
	cancel()
	Expect(t, lock.Context().Err(), nil)
	Equal(t, lock.Context().Value(key{}), any(7))
	Expect(t, lock.Release(short), nil)
	Expect(t, context.Cause(lock.Context()), tenure.ErrReleased)
	Equal(t, Must(c.Inspect(ctx, t.Name())).Locked(), false)
}

func TestASuspendEndsTheContext(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(own, derived context.Context){
		"Err":     func(own, _ context.Context) { Expect(t, own.Err(), context.Canceled) },
		"Done":    func(own, _ context.Context) { own.Done() },
		"derived": func(_, derived context.Context) { <-derived.Done() },
	} {
		client := server.Client(t)
		suspend := tenure.Suspendable(client)
		lock := Must(client.Lock(ctx, t.Name()+name, tenure.TTL(time.Hour)))
		derived, cancel := context.WithTimeout(lock.Context(), time.Minute)
		suspend(time.Hour - 7*time.Second) // the margin is 4 s, and the drift 3.6 s
		notice(lock.Context(), derived)
		Expect(t, context.Cause(derived), tenure.ErrLost)
		cancel()
	}
}

func TestALostLockIsReleasedUnlessItHasALockDelay(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		client, name := server.Client(t), fmt.Sprint(t.Name(), delay)
		suspend := tenure.Suspendable(client)
		lock := Must(client.Lock(ctx, name, tenure.LockDelay(delay)))
		suspend(time.Minute)
		Expect(t, lock.Release(ctx), tenure.ErrLost)
		awaitState(t, name, func(s tenure.State) bool { return s.Locked() == (delay > 0) })
	}
}

func TestALockDelayKeepsOthersOut(t *testing.T) {
	lock := Must(c.Lock(ctx, t.Name(), tenure.LockDelay(time.Minute)))
	forceUnlock(t, lock)
	Expect(t, lock.Release(ctx), tenure.ErrLost)
	_, err := c.Lock(ctx, t.Name(), tenure.Wait(0))
	Expect(t, err, tenure.ErrNotAcquired)
	Equal(t, Must(c.Inspect(ctx, t.Name())).Delayed, true)
}

func TestALockWithoutRenewalsSurvivesALongWait(t *testing.T) {
	first, client := Must(c.Lock(ctx, t.Name())), server.Client(t)
	suspend := tenure.Suspendable(client)
	go func() {
		awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 1 })
		suspend(15 * time.Second)
		first.Release(ctx)
	}()
	lock := Must(client.Lock(ctx, t.Name(), tenure.NoRenew()))
	suspend(15 * time.Second)
	Expect(t, lock.Err(), nil)
}

func TestAdoption(t *testing.T) {
	for name, option := range map[string]tenure.Option{"static": tenure.Static(), "lease": tenure.TTL(time.Hour)} {
		old, heir := server.Client(t), server.Client(t)
		suspend := tenure.Suspendable(heir)
		first := Must(old.Lock(ctx, t.Name()+name, option))
		old.Close()
		Equal(t, errors.Is(first.Err(), tenure.ErrLost), name == "lease")
		lock := Must(heir.Adopt(ctx, first.Name(), first.Token()))
		Equal(t, lock.Fence(), first.Fence())
		suspend(48 * time.Hour)
		Equal(t, lock.Err() == nil, name == "static")
		forceUnlock(t, lock)
		_, err := heir.Adopt(ctx, first.Name(), first.Token())
		Expect(t, err, tenure.ErrLost)
	}
}

func TestALockThatEndsWithAConnectionIsNotAdopted(t *testing.T) {
	t.Parallel()
	res := Must(http.Post(server.URL+"/v1/locks/connected?ttl=connection", "", nil))
	defer res.Body.Close()
	var connected struct{ Token string }
	Expect(t, json.NewDecoder(res.Body).Decode(&connected), nil)
	refusal := make(chan error)
	go func() {
		_, err := c.Adopt(ctx, "connected", connected.Token)
		refusal <- err
	}()
	lookalike := Must(c.Lock(ctx, t.Name(), tenure.TTL(10*time.Second), tenure.NoRenew()))
	Expect(t, Must(c.Adopt(ctx, t.Name(), lookalike.Token())).Release(ctx), nil)
	if err := <-refusal; !strings.Contains(fmt.Sprint(err), "ttl=connection") {
		t.Fatal(err)
	}
}

func TestAnAdoptedLeaseIsRenewed(t *testing.T) {
	m := NewMock(t, OK(`{"lock":"a","fence":1,"held":true}`), OK(`{"ttl_ms":60000}`), OK(`{"ttl_ms":60000}`))
	client := clientOf(t, 0, m)
	suspend := tenure.Suspendable(client)
	t.Parallel()
	lock := Must(client.Adopt(ctx, "a", "1.0"))
	suspend(30 * time.Second)
	for _, method := range []string{"POST", "PATCH", "PATCH"} {
		Equal(t, (<-m.Requests).Method, method)
	}
	Expect(t, lock.Err(), nil)
}

func TestAnExclusiveAdoptionWhoseGrantHasEndedIsALoss(t *testing.T) {
	for _, code := range []string{"not-held", "over"} {
		m := NewMock(t, OK(`{"lock":"a","fence":1,"held":true}`), Refuse(409, code))
		_, err := clientOf(t, 0, m).AdoptExclusive(ctx, "a", "1.0")
		Expect(t, err, tenure.ErrLost)
	}
}

func TestATryReportsThatItsOwnerHoldsTheLock(t *testing.T) {
	defer Must(c.Lock(ctx, t.Name(), tenure.Owner("ann"))).Release(ctx)
	_, _, err := c.TryLock(ctx, t.Name(), tenure.Owner("ann"))
	Expect(t, err, tenure.ErrOwned)
	_, err = c.Lock(ctx, t.Name(), tenure.Owner("bob"), tenure.Wait(0))
	Equal(t, errors.Is(err, tenure.ErrOwned), false)
}

func TestAnOldServerIsNamedAsTheReasonForARefusedOwner(t *testing.T) {
	m := NewMock(t, Reply(400, "application/problem+json", `{"code":"unknown-field","field":"owner"}`))
	_, err := clientOf(t, 0, m).Lock(ctx, "a", tenure.Owner("ann"))
	Mentions(t, err, "version 0.3")
}

func TestOnlyALeaseOnALockHasAMinimumTime(t *testing.T) {
	_, err := c.Lock(ctx, t.Name(), tenure.Static(), tenure.AtLeast(time.Minute))
	Mentions(t, err, "static")
	_, err = c.Take(ctx, t.Name(), tenure.Wait(0), tenure.AtLeast(time.Minute))
	Mentions(t, err, "minimum time")
}

func TestOldServersGetAReleaseOnlyAfterTheMinimumTime(t *testing.T) {
	for _, code := range []string{"unknown-field", "invalid"} {
		for age, requests := range map[time.Duration]int{0: 2, 11 * time.Minute: 3} {
			m := NewMock(t, OK(Granted), Refuse(400, code), OK(`{}`))
			client := clientOf(t, 0, m)
			suspend := tenure.Suspendable(client)
			lock := Must(client.Lock(ctx, "a", tenure.TTL(time.Hour), tenure.AtLeast(10*time.Minute)))
			suspend(age)
			Expect(t, lock.Release(ctx), nil)
			Equal(t, len(m.Requests), requests)
		}
	}
}

func TestTheReleaseOfALostLockKeepsItsMinimumTime(t *testing.T) {
	client := server.Client(t)
	suspend := tenure.Suspendable(client)
	lock := Must(client.Lock(ctx, t.Name(), tenure.AtLeast(time.Hour), tenure.NoRenew()))
	suspend(time.Hour)
	Expect(t, lock.Release(ctx), tenure.ErrLost)
	awaitState(t, t.Name(), func(state tenure.State) bool { return !state.Locked() })
	Equal(t, Must(c.Inspect(ctx, t.Name())).Delayed, true)
}

func TestAWaitUnderTheLocksOwnContextIsRefused(t *testing.T) {
	refused := func(ctx context.Context, name string, options ...tenure.Option) {
		t.Helper()
		ctx, cancel := context.WithCancel(ctx)
		defer time.AfterFunc(5*time.Second, cancel).Stop()
		_, err := c.Lock(ctx, name, options...)
		Expect(t, err, tenure.ErrDeadlock)
	}
	pairs := Must(c.Lock(ctx, tenure.Pairs{"env": "nested"}.String()))
	refused(pairs.Context(), pairs.Name())
	adopted := Must(c.Adopt(ctx, pairs.Name(), pairs.Token()))
	refused(adopted.Context(), pairs.Name(), tenure.Shared())
	permits := Must(c.LockAll(ctx, []string{"nested/1", "nested/2"}, tenure.Capacity(3), tenure.Permits(2)))
	refused(permits.Context(), "nested/2", tenure.Capacity(3), tenure.Permits(2))
	Expect(t, c.WithLock(permits.Context(), "nested/1", func(ctx context.Context, _ *tenure.Lock) error {
		refused(ctx, "nested/2")
		return nil
	}, tenure.Capacity(3)), nil)
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	Expect(t, c.WithLock(limited, "nested/block", func(ctx context.Context, _ *tenure.Lock) error {
		refused(ctx, "nested/block")
		return c.WithLock(ctx, "nested/block", func(context.Context, *tenure.Lock) error { return nil }, tenure.Mode("nl"))
	}), nil)
	_, err := c.Lock(pairs.Context(), pairs.Name(), tenure.Wait(time.Millisecond))
	Expect(t, err, tenure.ErrNotAcquired)
}

func TestAWaitThatCanOutlastTheLockOnlyWarns(t *testing.T) {
	lines := make(LogLines, 10)
	client := newClient(t, tenure.Config{Logger: lines.Logger()})
	for name, detach := range map[string]func(context.Context) context.Context{
		"uncancelled": context.WithoutCancel,
		"with a deadline": func(ctx context.Context) context.Context {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
			t.Cleanup(cancel)
			return ctx
		},
		"inner": func(ctx context.Context) context.Context {
			return Must(client.Lock(ctx, t.Name(), tenure.Static())).Context()
		},
	} {
		outer := Must(client.Lock(ctx, name))
		go func() {
			for !strings.Contains(<-lines, "may wait forever") {
			}
			outer.Release(ctx)
		}()
		Expect(t, Must(client.Lock(detach(outer.Context()), name)).Release(ctx), nil)
	}
}

func TestABlockedLogHandlerDelaysNeitherARenewalNorALoss(t *testing.T) {
	m := NewMock(t, OK(Granted), Refuse(503, "no-quorum"), OK(`{"ttl_ms":30000,"warnings":["mind the gap"]}`))
	logger := slog.New(slog.NewTextHandler(make(LogLines), &slog.HandlerOptions{Level: slog.LevelDebug}))
	client := newClient(t, tenure.Config{URLs: []string{m.URL}, Logger: logger})
	suspend := tenure.Suspendable(client)
	lock := Must(client.Lock(ctx, "a"))
	Expect(t, tenure.Renew(lock, time.Second), nil)
	suspend(time.Minute)
	<-lock.Context().Done()
}

func TestRenewalsDoNotAskForATraceparent(t *testing.T) {
	var calls atomic.Int64
	client := newClient(t, tenure.Config{Traceparent: func(context.Context) string { calls.Add(1); return "" }})
	lock := Must(client.Lock(ctx, t.Name()))
	before := calls.Load()
	Expect(t, tenure.Renew(lock, time.Second), nil)
	Equal(t, calls.Load(), before)
}

func TestARepeatedNameCountsOnce(t *testing.T) {
	Expect(t, Must(c.LockAll(ctx, []string{"{twice}:1", "{twice}:2", "{twice}:1"})).Release(ctx), nil)
}

func TestTheCauseOfAContextIsNotTheOutcomeOfTheClaim(t *testing.T) {
	for _, cause := range []error{tenure.ErrLost, &tenure.Error{Code: "held"}} {
		ended, cancel := context.WithCancelCause(ctx)
		cancel(cause)
		_, _, err := c.TryLock(ended, t.Name(), tenure.Wait(time.Hour))
		Expect(t, err, context.Canceled)
		Expect(t, err, cause)
	}
}

func TestWithLock(t *testing.T) {
	t.Parallel()
	short, cancel := context.WithCancel(ctx)
	Expect(t, c.WithLock(short, t.Name(), func(ctx context.Context, _ *tenure.Lock) error {
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}), context.Canceled)

	func() {
		defer func() { Equal(t, recover(), any("bug")) }()
		c.WithLock(ctx, t.Name(), func(context.Context, *tenure.Lock) error { panic("bug") }, tenure.Wait(0))
	}()

	Expect(t, c.WithLock(ctx, t.Name(), func(ctx context.Context, lock *tenure.Lock) error {
		forceUnlock(t, lock)
		<-ctx.Done()
		return nil
	}, tenure.Wait(0), tenure.TTL(3*time.Second)), tenure.ErrLost)
}

func TestCloseEndsAWait(t *testing.T) {
	defer Must(c.Lock(ctx, t.Name())).Release(ctx)
	client := server.Client(t)
	go func() {
		awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 1 })
		client.Close()
	}()
	_, err := client.Lock(ctx, t.Name())
	Expect(t, err, tenure.ErrClosed)
	awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == 0 })
}

func TestADroppedLockIsReported(t *testing.T) {
	lines := make(LogLines, 10)
	Must(newClient(t, tenure.Config{Logger: lines.Logger()}).Lock(ctx, t.Name()))
	runtime.GC()
	if line := <-lines; !strings.Contains(line, "without releasing") || !strings.Contains(line, t.Name()) {
		t.Fatal(line)
	}
}

func TestNamesAndPairsNeedNoEscaping(t *testing.T) {
	const text = "o\"hara\\, x=\"1\n{5u8}"
	names := []string{".", "..", "{tenant}:7", "{user:1000}:cart", "{tenant}", "a//b/../c:verify", "q", tenure.Quote(`"q"`), tenure.Quote(text), tenure.Pairs{"a b": text}.String()}
	for _, name := range names {
		lock := Must(c.Lock(ctx, name, tenure.Wait(0)))
		defer func() { Expect(t, lock.Release(ctx), nil) }()
		Equal(t, Must(c.Inspect(ctx, name)).Holders[0].Fence, lock.Fence())
	}
	Must(c.Push(ctx, "quoting", nil, tenure.Channel(tenure.Pairs{"user": text})))
	item := Must(c.Take(ctx, "quoting", tenure.Selector("user="+tenure.Quote(text)), tenure.Wait(0)))
	Expect(t, item.Done(ctx), nil)
}

func TestSeveralSemaphores(t *testing.T) {
	lock := Must(c.LockAll(ctx, []string{t.Name() + "1", t.Name() + "2"}, tenure.Capacity(3), tenure.Permits(2)))
	defer lock.Release(ctx)
	Equal(t, Must(c.Inspect(ctx, t.Name()+"2")).Holders[0].Permits, 2)
}

func TestBadClaimsAreRefused(t *testing.T) {
	for want, claim := range map[string]func() (any, error){
		"needs the name":         func() (any, error) { return c.LockAll(ctx, nil) },
		"not empty":              func() (any, error) { return c.Lock(ctx, "") },
		"UTF-8":                  func() (any, error) { return c.LockAll(ctx, []string{"a", "\xff"}) },
		"30ns":                   func() (any, error) { return c.Lock(ctx, "a", tenure.TTL(30)) },
		"negative":               func() (any, error) { return c.Lock(ctx, "a", tenure.LockDelay(-1)) },
		"unknown-field":          func() (any, error) { return c.Take(ctx, "a", tenure.Shared()) },
		"controls the field ttl": func() (any, error) { return c.Lock(ctx, "a", tenure.Fields(map[string]any{"ttl": "none"})) },
		"ModeOf":                 func() (any, error) { return c.Lock(ctx, "a", tenure.ModeOf("b", "cr")) },
		"capacity":               func() (any, error) { return c.Lock(ctx, "a", tenure.Fields(map[string]any{"capacity": "many"})) },
		"patience":               func() (any, error) { return tenure.New(tenure.Config{IgnoreEnv: true, Patience: -1}) },
		"slash":                  func() (any, error) { return nil, c.Request(ctx, "GET", "v1/locks", nil, nil) },
		"be escaped":             func() (any, error) { return nil, c.Request(ctx, "GET", "/v1/locks?prefix=a b", nil, nil) },
		"escape":                 func() (any, error) { return nil, c.Request(ctx, "GET", "/%", nil, nil) },
	} {
		if _, err := claim(); err == nil || errors.Is(err, tenure.ErrUnavailable) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAnItemEndsInOneWay(t *testing.T) {
	data := "\x00\xff"
	Must(c.Push(ctx, "endings", []byte(data), tenure.Channel(nil), tenure.Attempts(tenure.Unlimited),
		tenure.Priority(3), tenure.RetryAtBack(), tenure.Replace(), tenure.Delay(time.Millisecond)))
	item := Must(c.Take(ctx, "endings", tenure.Order("priority")))
	Equal(t, string(item.Data), data)
	Expect(t, item.Fail(ctx, errors.New(strings.Repeat("ä", 500))), nil)
	Expect(t, item.Done(ctx), tenure.ErrReleased)

	Must(c.Push(ctx, "deferred", nil))
	item = Must(c.Take(ctx, "deferred"))
	Expect(t, item.Done(item.Context()), nil)
	Expect(t, item.Release(ctx), nil)
	Expect(t, item.Done(ctx), nil)
	Expect(t, item.Fail(ctx, nil), nil)
}

func TestAReleaseAfterCloseLeavesALeaseToItsAdopter(t *testing.T) {
	old := server.Client(t)
	first := Must(old.Lock(ctx, t.Name()))
	old.Close()
	adopted := Must(c.Adopt(ctx, first.Name(), first.Token()))
	Expect(t, first.Release(ctx), tenure.ErrLost)
	Expect(t, adopted.Release(ctx), nil)
}

func TestCloseTellsTheHolderAndReleasesNothing(t *testing.T) {
	client := server.Client(t)
	lock := Must(client.Lock(ctx, t.Name()))
	derived, cancel := context.WithCancel(lock.Context())
	defer cancel()
	Expect(t, client.Close(), nil)
	Expect(t, context.Cause(derived), tenure.ErrLost)
	Equal(t, Must(c.Verify(ctx, t.Name(), lock.Fence())), true)
}

func TestTheReleaseOfALostLockFailsAndLeavesItToItsNextHolder(t *testing.T) {
	for _, age := range []time.Duration{0, time.Minute} { // at first, only the server knows of the loss
		client := server.Client(t)
		suspend := tenure.Suspendable(client)
		lost := Must(client.Lock(ctx, t.Name()))
		forceUnlock(t, lost)
		next := Must(c.Lock(ctx, t.Name()))
		suspend(age)
		Expect(t, lost.Release(ctx), tenure.ErrLost)
		Expect(t, client.Close(), nil)
		Expect(t, next.Release(ctx), nil)
	}
}

func TestAStaticLockIsReleasedAfterClose(t *testing.T) {
	client := server.Client(t)
	own := Must(client.Lock(ctx, t.Name(), tenure.Static()))
	adopted := Must(client.Adopt(ctx, "bequest", Must(c.Lock(ctx, "bequest", tenure.Static())).Token()+"\n"))
	client.Close()
	for _, lock := range []*tenure.Lock{own, adopted} {
		Expect(t, lock.Release(ctx), nil)
		Equal(t, Must(c.Inspect(ctx, lock.Name())).Locked(), false)
	}
}

func TestAReleaseOutlastsAContextThatEndsDuringIt(t *testing.T) {
	short, cancel := context.WithCancel(ctx)
	m := NewMock(t, OK(Granted), func(w http.ResponseWriter, r *http.Request) { cancel(); Refuse(503, "no-quorum")(w, r) }, OK(`{}`))
	Expect(t, Must(clientOf(t, 0, m).Lock(ctx, "a")).Release(short), nil)
}

func TestAReleaseReturnsAtItsDeadlineAndGoesOn(t *testing.T) {
	t.Parallel()
	returned := make(chan struct{})
	m := NewMock(t, OK(Granted), func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-returned:
			Refuse(503, "no-quorum")(w, r)
		case <-r.Context().Done():
		}
	}, OK(`{}`))
	lock := Must(clientOf(t, 0, m).Lock(ctx, "a"))
	derived, cancel := context.WithTimeout(lock.Context(), 100*time.Millisecond)
	defer cancel()
	Expect(t, lock.Release(derived), context.DeadlineExceeded)
	close(returned)
	for _, method := range []string{"POST", "DELETE", "DELETE"} {
		Equal(t, (<-m.Requests).Method, method)
	}
	Expect(t, lock.Release(ctx), nil)
}

func TestAReleaseGivesUpAfterTheLease(t *testing.T) {
	t.Parallel()
	client := clientOf(t, time.Hour, NewMock(t, OK(Granted), Silence))
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	Expect(t, Must(client.Lock(ctx, "a", tenure.TTL(2*time.Second))).Release(limited), tenure.ErrUnavailable)
}

func TestAReleaseAllowsForASlowNetwork(t *testing.T) {
	t.Parallel()
	suspends := make(chan func(time.Duration), 2)
	slowly := func(handler http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { (<-suspends)(3 * time.Second); handler(w, r) }
	}
	client := clientOf(t, 0, NewMock(t, slowly(OK(Granted)), slowly(Refuse(503, "no-quorum")), OK(`{}`)))
	suspend := tenure.Suspendable(client)
	suspends <- suspend
	suspends <- suspend
	lock := Must(client.Lock(ctx, "a", tenure.TTL(5*time.Second), tenure.Wait(0), tenure.NoRenew()))
	Expect(t, lock.Release(ctx), nil)
}

func TestFailAfterReleaseDoesNothing(t *testing.T) {
	m := NewMock(t, OK(Granted), OK(`{}`), Refuse(409, "not-held"))
	item := Must(clientOf(t, 0, m).Take(ctx, "q"))
	Expect(t, item.Release(ctx), nil)
	Expect(t, item.Fail(ctx, nil), nil)
	Expect(t, item.Done(ctx), tenure.ErrReleased)
	Equal(t, len(m.Requests), 2)
}

func TestALostItemIsFailedOnceAndNotRemoved(t *testing.T) {
	m := NewMock(t, OK(Granted), OK(`{}`))
	client := clientOf(t, 0, m)
	suspend := tenure.Suspendable(client)
	item := Must(client.Take(ctx, "q"))
	suspend(time.Minute)
	Expect(t, item.Done(ctx), tenure.ErrLost)
	Expect(t, item.Release(ctx), tenure.ErrLost)
	<-m.Requests
	Equal(t, (<-m.Requests).RequestURI, "/v1/locks/-:fail?name=a")
	Equal(t, len(m.Requests), 0)
}

func TestAnOldKeyIsNotSent(t *testing.T) {
	suspends := make(chan func(time.Duration), 1)
	pause := func(w http.ResponseWriter, r *http.Request) {
		(<-suspends)(50 * time.Second)
		Refuse(503, "no-quorum")(w, r)
	}
	m := NewMock(t, OK(Granted), pause, Refuse(409, "not-held"))
	client := clientOf(t, time.Hour, m)
	suspends <- tenure.Suspendable(client)
	item := Must(client.Take(ctx, "q"))
	Expect(t, item.Done(ctx), tenure.ErrUnavailable)
	Expect(t, item.Done(ctx), tenure.ErrLost)
	<-m.Requests
	Equal(t, (<-m.Requests).Header.Get("Idempotency-Key") == (<-m.Requests).Header.Get("Idempotency-Key"), false)
}

func TestOnlyAWaitOfMoreThanADayIsClaimedAgain(t *testing.T) {
	for wait, want := range map[time.Duration]error{24 * time.Hour: tenure.ErrNotAcquired, 25 * time.Hour: nil} {
		_, err := clientOf(t, 0, NewMock(t, Refuse(409, "wait-timeout"), OK(Granted))).Lock(ctx, "a", tenure.Wait(wait))
		Expect(t, err, want)
	}
}

func TestAGrantThatIsOverIsClaimedAgain(t *testing.T) {
	m := NewMock(t, Refuse(409, "over"), OK(Granted))
	Must(clientOf(t, 0, m).Lock(ctx, "a"))
	Equal(t, (<-m.Requests).Header.Get("Idempotency-Key") == (<-m.Requests).Header.Get("Idempotency-Key"), false)
}

func TestHeadersZoneAndWarnings(t *testing.T) {
	m, lines := NewMock(t, OK(`{"warnings":["mind the gap"]}`)), make(LogLines, 10)
	client := newClient(t, tenure.Config{
		URLs: []string{m.URL + "/api/"}, Zone: "prod", APIKey: "tnr_key", Logger: lines.Logger(),
		Traceparent: func(context.Context) string { return "00-trace" },
	})
	Must(client.Push(ctx, "a/b:c", nil))
	Must(client.Push(ctx, "q", nil))
	r := <-m.Requests
	Equal(t, r.RequestURI, "/api/v1/zones/prod/queues/-/items?name=a%2Fb%3Ac")
	Equal(t, r.Header.Get("Authorization"), "Bearer tnr_key")
	Equal(t, r.Header.Get("Traceparent"), "00-trace")
	Equal(t, (<-m.Requests).RemoteAddr, r.RemoteAddr)
	Equal(t, len(lines), 1)
	Equal(t, strings.Contains(<-lines, "mind the gap"), true)
}

func TestAWatchOutlastsAFailedPoll(t *testing.T) {
	t.Parallel()
	m := NewMock(t, OK(`{}`), Reply(403, "text/html", ""), OK(`{"waiting":1}`))
	for state, err := range clientOf(t, 0, m).Watch(ctx, "a") {
		if Expect(t, err, nil); state.Waiting == 1 {
			break
		}
	}
}

func TestEitherPortOfAServerWorks(t *testing.T) {
	port := Must(net.ResolveTCPAddr("tcp", strings.TrimPrefix(server.URL, "http://"))).Port
	native := fmt.Sprint("127.0.0.1:", port+1)
	Must(newClient(t, tenure.Config{URLs: []string{native}}).Inspect(ctx, "a"))
	for _, name := range []string{"TENURE_URLS", "TENURE_API_KEY", "TENURE_CA", "TENURE_ZONE", "TENURE_DISCOVERY"} {
		t.Setenv(name, "")
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("TENURE_CLIENT_FILE", os.DevNull)
	t.Setenv("TENURE_ENDPOINTS", native)
	client := Must(tenure.New(tenure.Config{}))
	defer client.Close()
	Must(client.Inspect(ctx, "a"))
}

func TestCloseWaitsForARelease(t *testing.T) {
	t.Parallel()
	frozen, healthy := NewMock(t, OK(Granted), Silence), NewMock(t, OK(`{}`))
	client := clientOf(t, 0, frozen, healthy)
	ended, cancel := context.WithCancel(ctx)
	lock := Must(client.Lock(ended, "a", tenure.Static()))
	cancel()
	Expect(t, lock.Release(ended), context.Canceled)
	Expect(t, client.Close(), nil)
	Equal(t, len(healthy.Requests), 1)
}

func TestCloseReportsWhatIsLeft(t *testing.T) {
	t.Parallel()
	m, lines := NewMock(t, OK(Granted), Silence), make(LogLines, 10)
	client := Must(tenure.New(tenure.Config{URLs: []string{m.URL}, IgnoreEnv: true, Logger: lines.Logger(), Patience: 15 * time.Second}))
	lock := Must(client.Lock(ctx, "a", tenure.Static()))
	go lock.Release(ctx)
	go client.Lock(ctx, "b")
	for range 3 {
		<-m.Requests
	}
	err := client.Close()
	Expect(t, err, tenure.ErrUnavailable)
	Mentions(t, err, "the end of the lock a", "a claim for b")
	Mentions(t, <-lines, "the end of the lock a")
	m.CloseClientConnections()
}

// Programs compare the error with ==.
func TestADeadlineEndsAClaimWithTheErrorOfItsContext(t *testing.T) {
	t.Parallel()
	defer Must(c.Lock(ctx, t.Name())).Release(ctx)
	refusing := clientOf(t, 0, NewMock(t, Refuse(503, "no-quorum")))
	silent := clientOf(t, 0, NewMock(t, Silence, OK(`{}`)))
	for _, client := range []*tenure.Client{c, refusing, silent} {
		short, cancel := context.WithTimeout(ctx, time.Second)
		_, err := client.Lock(short, t.Name())
		cancel()
		Equal(t, err, context.DeadlineExceeded)
	}
}

func TestACancelledClaimIsWithdrawnInItsZone(t *testing.T) {
	waiting, cancel := context.WithCancel(ctx)
	m := NewMock(t, func(w http.ResponseWriter, r *http.Request) { cancel(); Silence(w, r) }, OK(`{"ended":true}`))
	_, err := newClient(t, tenure.Config{URLs: []string{m.URL}, Zone: "prod"}).Lock(waiting, "a")
	Equal(t, err, context.Canceled)
	claim, withdrawal := <-m.Requests, <-m.Requests
	Equal(t, withdrawal.RequestURI, "/v1/zones/prod/claims:withdraw")
	Equal(t, withdrawal.Header.Get("Idempotency-Key"), claim.Header.Get("Idempotency-Key"))
}

func TestOnlyALockThatWasToBeRenewedIsReportedAsLost(t *testing.T) {
	lines := make(LogLines, 10)
	client := newClient(t, tenure.Config{Logger: lines.Logger()})
	suspend := tenure.Suspendable(client)
	planned := Must(client.Lock(ctx, "planned", tenure.NoRenew()))
	suspend(time.Minute)
	Expect(t, planned.Err(), tenure.ErrLost)
	renewed := Must(client.Lock(ctx, "renewed"))
	suspend(time.Minute)
	Expect(t, renewed.Err(), tenure.ErrLost)
	Mentions(t, <-lines, "lock=renewed")
	Equal(t, len(lines), 0)
}

func TestAHolderKeepsTheMembersCurrent(t *testing.T) {
	t.Parallel()
	m := NewMock(t, OK(Granted))
	client := newClient(t, tenure.Config{URLs: []string{m.URL}, Discovery: tenure.On})
	suspend := tenure.Suspendable(client)
	lock := Must(client.Lock(ctx, "a", tenure.TTL(time.Hour)))
	<-m.Requests
	suspend(time.Minute)
	Equal(t, (<-m.Requests).RequestURI, "/v1/me")
	Expect(t, lock.Release(ctx), nil)
}

func TestAPriorityPassesEarlierClaims(t *testing.T) {
	first, order := Must(c.Lock(ctx, t.Name())), make(chan int)
	for waiting, priority := range []int{0, 5} {
		go c.WithLock(ctx, t.Name(), func(context.Context, *tenure.Lock) error { order <- priority; return nil }, tenure.WaitPriority(priority))
		awaitState(t, t.Name(), func(s tenure.State) bool { return s.Waiting == waiting+1 })
	}
	Expect(t, first.Release(ctx), nil)
	Equal(t, [2]int{<-order, <-order}, [2]int{5, 0})
}

func TestEachLockHasItsMode(t *testing.T) {
	Must(c.LockAll(ctx, []string{"modes/1", "modes/2"}, tenure.Mode("cr"), tenure.ModeOf("modes/2", "pw")))
	Must(c.Lock(ctx, "modes/3", tenure.ModeOf("modes/3", "cw")))
	for name, mode := range map[string]string{"modes/1": "cr", "modes/2": "pw", "modes/3": "cw"} {
		Equal(t, Must(c.Inspect(ctx, name)).Holders[0].Mode, mode)
	}
}

func TestAClaimForAnyLockHoldsOnlyOne(t *testing.T) {
	names := []string{"any/1", "any/2"}
	first := Must(c.LockAny(ctx, names))
	second := Must(c.LockAny(first.Context(), names))
	Equal(t, second.Name(), "any/2")
	Expect(t, second.Release(ctx), nil)
	Expect(t, Must(c.Lock(first.Context(), "any/2")).Release(ctx), nil)
	Expect(t, Must(c.LockAny(ctx, names[1:], tenure.Shared())).Release(ctx), nil)
}

func TestTaintsFieldsAndVerify(t *testing.T) {
	Expect(t, c.Request(ctx, "POST", "/v1/locks/tainted:write", map[string]string{"taints": `state="draining"`}, nil), nil)
	_, err := c.Lock(ctx, "tainted")
	Mentions(t, err, "(tainted)")
	lock := Must(c.Lock(ctx, "tainted", tenure.Tolerates(`state="draining"`), tenure.Fields(map[string]any{"value": "7"})))
	Equal(t, Must(c.Inspect(ctx, "tainted")).Value, "7")
	Equal(t, Must(c.Verify(ctx, "tainted", lock.Fence())), true)
	Expect(t, c.Request(ctx, "DELETE", "/v1/locks/tainted", map[string]string{"token": lock.Token()}, nil), nil)
	Equal(t, Must(c.Verify(ctx, "tainted", lock.Fence())), false)
}

func TestARefusalDescribesItsHolders(t *testing.T) {
	lock := Must(c.Lock(ctx, t.Name(), tenure.Owner("qa"), tenure.TTL(time.Hour)))
	var refusal *tenure.Error
	Equal(t, errors.As(c.Request(ctx, "POST", "/v1/locks/"+t.Name(), nil, nil), &refusal), true)
	blocker := refusal.Blockers[0]
	Equal(t, blocker.Holder, refusal.Holders[0])
	Equal(t, blocker.Fence, lock.Fence())
	Equal(t, blocker.Owner, "qa")
	Equal(t, blocker.RemainingMillis > 3_000_000, true)
}

func TestOnlyVerifyAcceptsARevokedGrant(t *testing.T) {
	fence := Must(c.Lock(ctx, t.Name(), tenure.TTL(time.Hour))).Fence()
	Equal(t, Must(c.VerifyUnlessRevoked(ctx, t.Name(), fence)), true)
	Equal(t, Must(c.VerifyUnlessRevoked(ctx, t.Name(), fence+1)), false)
	fields := map[string]any{"fence": fence, "after": "1h", "reason": "a test"}
	Expect(t, c.Request(ctx, "POST", "/v1/locks/"+t.Name()+":revoke", fields, nil), nil)
	Equal(t, Must(c.VerifyUnlessRevoked(ctx, t.Name(), fence)), false)
	Equal(t, Must(c.Verify(ctx, t.Name(), fence)), true)
}

func TestTheGrantPublishesTheLeadersValue(t *testing.T) {
	m := NewMock(t, OK(Granted))
	Must(clientOf(t, 0, m).Campaign(ctx, "a", "here"))
	Equal(t, len(m.Requests), 1)
	for value, option := range map[string]tenure.Option{"here": tenure.Wait(0), "": tenure.Wait(0), "limited": tenure.Limits(tenure.Pairs{"a": "b"})} {
		lead := Must(c.Campaign(ctx, t.Name(), value, option))
		Equal(t, Must(c.Inspect(ctx, t.Name())).Value, value)
		Expect(t, lead.Resign(ctx), nil)
	}
}

func TestAContextKnowsTheLocksOfAPool(t *testing.T) {
	for _, name := range []string{"tablet/1", "tablet/2"} {
		Expect(t, c.Request(ctx, "POST", "/v1/locks/"+name+":label", map[string]any{"set": "kind=tablet"}, nil), nil)
	}
	lock := Must(c.LockFromPool(ctx, tenure.Pairs{"kind": "tablet"}.String(), 2, tenure.NoRenew()))
	defer lock.Release(ctx)
	_, err := c.Lock(lock.Context(), "tablet/2")
	Expect(t, err, tenure.ErrDeadlock)
}
