package tenure_test

import (
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

// served answers a claim, a renewal or a push.
var served = ok(`{"lock":"a","token":"1.0","fence":1,"ttl_ms":30000}`)

// A member is a server whose answers a test can change.
type member struct {
	*httptest.Server
	onCheck, onRequest atomic.Value // of http.HandlerFunc
	checks, requests   atomic.Int64
}

func newMember(t *testing.T, start func(http.Handler) *httptest.Server, onCheck, onRequest http.HandlerFunc) *member {
	m := &member{}
	m.set(onCheck, onRequest)
	m.Server = start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		handler, count := &m.onRequest, &m.requests
		if r.URL.Path == "/readyz" {
			handler, count = &m.onCheck, &m.checks
			if r.Header.Get("Authorization") != "" {
				t.Error("a check has the API key")
			}
		}
		serve := handler.Load().(http.HandlerFunc)
		count.Add(1)
		serve(w, r)
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *member) set(onCheck, onRequest http.HandlerFunc) {
	m.onCheck.Store(onCheck)
	m.onRequest.Store(onRequest)
}

func (m *member) address() string { return m.Listener.Addr().String() }

func memberOf(t *testing.T, group string) *member {
	return newMember(t, httptest.NewServer, ready(group), served)
}

func ready(group string) http.HandlerFunc { return hinting("", group, ok(`{}`)) }

func hinting(owner, group string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if owner != "" {
			w.Header().Set("Tenure-Owner", owner)
		}
		w.Header().Set("Tenure-Group", group)
		next(w, r)
	}
}

// A forwarded client has one configured server, which names the group Perth.
type forwarded struct {
	*tenure.Client
	t            *testing.T
	home         *member
	suspend      func(time.Duration)
	failedChecks atomic.Int64
}

func newForwarded(t *testing.T, config tenure.Config, addresses ...string) *forwarded {
	f := &forwarded{t: t}
	f.home = newMember(t, httptest.NewServer, hangUp, hinting(strings.Join(addresses, ", "), "Perth", served))
	config.URLs = []string{f.home.URL}
	config.Logger = slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f.Client = newClient(t, config)
	f.suspend = tenure.Suspendable(f.Client)
	return f
}

func (f *forwarded) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "check failed") {
		f.failedChecks.Add(1)
	}
	return len(line), nil
}

func (f *forwarded) push() {
	f.t.Helper()
	_, err := f.Push(ctx, "q", nil)
	expect(f.t, err, nil)
}

// pushUntil sends requests until a counter has reached a value.
func (f *forwarded) pushUntil(counter *atomic.Int64, value int64) {
	f.t.Helper()
	for end := time.Now().Add(20 * time.Second); counter.Load() < value; f.push() {
		equal(f.t, time.Now().Before(end), true)
	}
}

func (f *forwarded) reach(m *member) {
	f.t.Helper()
	f.pushUntil(&m.requests, m.requests.Load()+1)
}

func TestTheOwnerGetsTheAPIKeyOnlyAfterItsCheck(t *testing.T) {
	owner := newMember(t, httptest.NewServer, ready("Perth"), func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			t.Error("a request lacks the API key")
		}
		if r.Header.Get("Tenure-Group") != "Perth" {
			t.Error("a request does not name its group")
		}
		served(w, r)
	})
	f := newForwarded(t, tenure.Config{APIKey: "tnr_key"}, owner.address())
	f.reach(owner)
	equal(t, owner.checks.Load(), 1)
	equal(t, f.home.checks.Load(), 0)
}

func TestAServerThatFailsItsCheckIsAskedAgainAfterAMinute(t *testing.T) {
	for _, fault := range []http.HandlerFunc{ready("perth"), ok(`{}`), hinting("", "Perth", refuse(503, "not-ready")), hangUp} {
		owner := newMember(t, httptest.NewServer, fault, served)
		f := newForwarded(t, tenure.Config{}, owner.address())
		f.pushUntil(&f.failedChecks, 1)
		f.pushUntil(&f.home.requests, f.home.requests.Load()+20)
		equal(t, owner.checks.Load(), 1)
		equal(t, owner.requests.Load(), 0)
		owner.set(ready("Perth"), served)
		f.suspend(time.Minute)
		f.reach(owner)
	}
}

func TestAGroupThatWasStartingIsCheckedAgainWhenItServes(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, tenure.Config{}, owner.address())
	f.home.set(hangUp, hinting(owner.address(), "Perth", refuse(503, "not-ready")))
	owner.set(func(w http.ResponseWriter, r *http.Request) {
		owner.set(ready("Perth"), served)
		f.home.set(hangUp, hinting(owner.address(), "Perth", served))
		refuse(503, "not-ready")(w, r)
	}, hangUp)
	f.reach(owner)
}

func TestACheckHasTheSchemeAndTheAuthoritiesOfTheHintsServer(t *testing.T) {
	owner := newMember(t, httptest.NewTLSServer, ready("Perth"), served)
	home := newMember(t, httptest.NewTLSServer, hangUp, hinting(owner.address(), "Perth", served))
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: home.Certificate().Raw})
	f := &forwarded{t: t, Client: newClient(t, tenure.Config{URLs: []string{home.URL}, CA: string(ca)})}
	f.reach(owner)
}

func TestWithoutTLSOnlyLoopbackIsChecked(t *testing.T) {
	addresses, _ := tenure.ParseHint("10.8.0.1:1, [fd00::2]:2, 127.0.0.1:3, [::1]:4, 127.0.0.1.x:5", "http")
	equal(t, len(addresses), 2)
}

func TestAMalformedHintIsIgnored(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, tenure.Config{}, owner.address())
	f.reach(owner)
	hints := [][2]string{{"b:1", ""}, {"b:1", strings.Repeat("g", 257)}}
	for _, word := range []string{
		"", "a", "a:0", "a:65536", "a:1/b", "u@a:1", "http://a:1", "a..b:1", "[1:2]:1", "::1:1",
		strings.Repeat("a.", 130) + "a:1", strings.Repeat("a:1,", 8) + "a:1",
	} {
		hints = append(hints, [2]string{"b:1, " + word, "Oslo"})
	}
	for _, hint := range hints {
		owner.set(hangUp, hinting(hint[0], hint[1], served))
		f.push()
	}
	f.push()
	equal(t, owner.requests.Load(), int64(2+len(hints)))
}

func TestAServerThatFailedIsCheckedBeforeItsNextRequest(t *testing.T) {
	t.Parallel()
	patience := 2 * time.Second // which the silent server must not use up
	for _, fault := range []http.HandlerFunc{silence, refuse(503, "not-ready"), refuse(401, "unauthenticated"), hangUp} {
		first, second := memberOf(t, "Perth"), memberOf(t, "not yet")
		f := newForwarded(t, tenure.Config{Patience: patience}, first.address(), second.address())
		f.reach(first)
		f.pushUntil(&f.failedChecks, 1)
		first.set(ready("Another"), fault)
		second.set(ready("Perth"), served)
		direct, indirect := first.requests.Load(), f.home.requests.Load()
		f.suspend(time.Second)
		f.push()
		equal(t, f.home.requests.Load(), indirect+1)
		f.reach(second)
		equal(t, first.requests.Load(), direct+1)
		patience = time.Minute
	}
}

func TestTheOwnerIsFoundAgainWhileTheConfiguredServerIsDown(t *testing.T) {
	t.Parallel()
	for _, first := range []http.HandlerFunc{served, refuse(503, "not-ready")} {
		owner := newMember(t, httptest.NewServer, ready("Perth"), first)
		f := newForwarded(t, tenure.Config{}, owner.address())
		f.reach(owner)
		owner.set(hangUp, hangUp)
		f.home.set(hangUp, func(w http.ResponseWriter, r *http.Request) {
			owner.set(ready("Perth"), served)
			hangUp(w, r)
		})
		f.push()
	}
}

func TestChecksGoOnAfterAFailureWithoutAnother(t *testing.T) {
	t.Parallel()
	var hasFailed atomic.Bool
	checked := make(chan struct{}, 100)
	owner := newMember(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		if hasFailed.Load() {
			checked <- struct{}{}
		}
		refuse(503, "not-ready")(w, r)
	}, hangUp)
	f := newForwarded(t, tenure.Config{Patience: 2 * time.Second}, owner.address())
	f.home.set(hangUp, hinting(owner.address(), "Perth", refuse(503, "not-ready")))
	_, err := f.Push(ctx, "q", nil)
	expect(t, err, tenure.ErrUnavailable)
	hasFailed.Store(true)
	for range 2 {
		select {
		case <-checked:
		case <-time.After(20 * time.Second):
			t.Fatal("the checks have ended")
		}
	}
}

func TestARenewalGoesFromASilentOwnerToTheConfiguredServer(t *testing.T) {
	t.Parallel()
	first, second := memberOf(t, "Perth"), memberOf(t, "not yet")
	f := newForwarded(t, tenure.Config{}, first.address(), second.address())
	lock := must(f.Lock(ctx, "a"))
	f.reach(first)
	first.set(ready("Perth"), silence)
	second.set(ready("Perth"), silence)
	f.suspend(time.Second)
	before := first.requests.Load()
	expect(t, tenure.Renew(lock, 200*time.Millisecond), nil)
	equal(t, first.requests.Load()+second.requests.Load() > before, true)
}

func TestARenewalLeavesAHangingServerWhenTheOwnerIsFoundButOnlyOnce(t *testing.T) {
	t.Parallel()
	notReady := refuse(503, "not-ready")
	owner := newMember(t, httptest.NewServer, notReady, notReady)
	first := newMember(t, httptest.NewServer, hangUp, hangUp)
	second := newMember(t, httptest.NewServer, hangUp, func(w http.ResponseWriter, r *http.Request) {
		first.set(hangUp, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(3 * time.Second) // a slow answer, in which the owner passes another check
			served(w, r)
		})
		owner.set(ready("Perth"), notReady)
		silence(w, r)
	})
	client := newClient(t, tenure.Config{URLs: []string{first.URL, second.URL}, Patience: 10 * time.Minute})
	suspend := tenure.Suspendable(client)
	first.set(hangUp, func(w http.ResponseWriter, r *http.Request) {
		suspend(10 * time.Second) // with this round trip each attempt may take 20 s
		hinting(owner.address(), "Perth", ok(`{"lock":"a","token":"1.0","fence":1,"ttl_ms":600000}`))(w, r)
	})
	lock := must(client.Lock(ctx, "a", tenure.TTL(10*time.Minute)))
	first.set(hangUp, notReady)
	began := time.Now()
	expect(t, tenure.Renew(lock, 20*time.Second), nil)
	equal(t, time.Since(began) < 20*time.Second, true)
	equal(t, owner.requests.Load(), 1)
	first.set(hangUp, served)
	owner.set(ready("Perth"), served)
}

func TestASecondMoveIsFollowed(t *testing.T) {
	perth, oslo := memberOf(t, "Perth"), memberOf(t, "Oslo")
	f := newForwarded(t, tenure.Config{}, perth.address())
	f.reach(perth)
	for _, m := range []*member{f.home, perth} {
		m.set(hangUp, hinting(oslo.address(), "Oslo", served))
	}
	f.reach(oslo)
	equal(t, perth.requests.Load(), 2)
}

func TestARawRequestNeitherGivesNorFollowsAHint(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, tenure.Config{}, owner.address())
	f.reach(owner)
	f.home.set(hangUp, hinting(owner.address(), "Oslo", ok(`{}`)))
	expect(t, f.Request(ctx, "GET", "/v1/zones/other/locks", nil, nil), nil)
	equal(t, owner.requests.Load(), 1)
	f.push()
	equal(t, owner.requests.Load(), 2)
}

func TestACheckDelaysNoRequestAndEndsWithTheClient(t *testing.T) {
	ended := make(chan struct{})
	owner := newMember(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) { silence(w, r); close(ended) }, hangUp)
	f := newForwarded(t, tenure.Config{}, owner.address())
	f.pushUntil(&owner.checks, 1)
	equal(t, f.failedChecks.Load(), 0)
	f.Close()
	select {
	case <-ended:
	case <-time.After(4 * time.Second): // before the check times out
		t.Error("the check goes on")
	}
}

func TestTheIndexOfARawAnswerIsNotThatOfTheZone(t *testing.T) {
	var sentAfter atomic.Value
	home := newMember(t, httptest.NewServer, hangUp, func(w http.ResponseWriter, r *http.Request) {
		sentAfter.Store(r.Header.Get("Sent-After"))
		w.Header().Set("Lock-Index", "491")
		served(w, r)
	})
	client := newClient(t, tenure.Config{URLs: []string{home.URL}})
	expect(t, client.Request(ctx, "GET", "/v1/config", nil, nil), nil)
	_, err := client.Push(ctx, "q", nil)
	expect(t, err, nil)
	equal(t, sentAfter.Load().(string), "0")
}
