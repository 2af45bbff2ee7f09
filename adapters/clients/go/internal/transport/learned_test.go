package transport

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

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

func ready(group string) http.HandlerFunc { return hinting("", group, OK(`{}`)) }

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
	*client
	t            *testing.T
	home         *member
	failedChecks atomic.Int64
}

func newForwarded(t *testing.T, patience time.Duration, addresses ...string) *forwarded {
	f := &forwarded{t: t}
	f.home = newMember(t, httptest.NewServer, HangUp, hinting(strings.Join(addresses, ", "), "Perth", served))
	log := slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f.client = newClient(t, settings.Arguments{URLs: []string{f.home.URL}, APIKey: "tnr_key"}, Options{Patience: patience, Log: log})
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
	Expect(f.t, f.client.push(), nil)
}

// pushUntil sends requests until a counter has reached a value.
func (f *forwarded) pushUntil(counter *atomic.Int64, value int64) {
	f.t.Helper()
	for end := time.Now().Add(20 * time.Second); counter.Load() < value; f.push() {
		Equal(f.t, time.Now().Before(end), true)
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
		if r.Header.Get("Tenure-Members") != "" {
			t.Error("a request asks the owner for its members")
		}
		served(w, r)
	})
	f := newForwarded(t, 0, owner.address())
	f.reach(owner)
	Equal(t, owner.checks.Load(), 1)
	Equal(t, f.home.checks.Load(), 0)
}

func TestAServerThatFailsItsCheckIsAskedAgainAfterAMinute(t *testing.T) {
	for _, fault := range []http.HandlerFunc{ready("perth"), OK(`{}`), hinting("", "Perth", Refuse(503, "not-ready")), HangUp} {
		owner := newMember(t, httptest.NewServer, fault, served)
		f := newForwarded(t, 0, owner.address())
		f.pushUntil(&f.failedChecks, 1)
		f.pushUntil(&f.home.requests, f.home.requests.Load()+20)
		Equal(t, owner.checks.Load(), 1)
		Equal(t, owner.requests.Load(), 0)
		owner.set(ready("Perth"), served)
		f.suspend(time.Minute)
		f.reach(owner)
	}
}

func TestAGroupThatWasStartingIsCheckedAgainWhenItServes(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, 0, owner.address())
	f.home.set(HangUp, hinting(owner.address(), "Perth", Refuse(503, "not-ready")))
	owner.set(func(w http.ResponseWriter, r *http.Request) {
		owner.set(ready("Perth"), served)
		f.home.set(HangUp, hinting(owner.address(), "Perth", served))
		Refuse(503, "not-ready")(w, r)
	}, HangUp)
	f.reach(owner)
}

func TestACheckHasTheSchemeAndTheAuthoritiesOfTheHintsServer(t *testing.T) {
	owner := newMember(t, httptest.NewTLSServer, ready("Perth"), served)
	home := newMember(t, httptest.NewTLSServer, HangUp, hinting(owner.address(), "Perth", served))
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: home.Certificate().Raw})
	f := &forwarded{t: t, client: newClient(t, settings.Arguments{URLs: []string{home.URL}, CA: string(ca)}, Options{})}
	f.reach(owner)
}

func TestWithoutTLSOnlyLoopbackIsChecked(t *testing.T) {
	addresses, _ := parseHint("Perth", strings.Fields("10.8.0.1:1 [fd00::2]:2 127.0.0.1:3 [::1]:4 127.0.0.1.x:5"), maxOwners, settings.Address{Scheme: "http"})
	Equal(t, len(addresses), 2)
}

func TestAMalformedHintIsIgnored(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, 0, owner.address())
	f.reach(owner)
	hints := [][2]string{{"b:1", ""}, {"b:1", strings.Repeat("g", 257)}}
	for _, word := range []string{
		"", "a", "a:0", "a:65536", "a:1/b", "u@a:1", "http://a:1", "a..b:1", "[1:2]:1", "::1:1",
		strings.Repeat("a.", 130) + "a:1", strings.Repeat("a:1,", 8) + "a:1",
	} {
		hints = append(hints, [2]string{"b:1, " + word, "Oslo"})
	}
	for _, hint := range hints {
		owner.set(HangUp, hinting(hint[0], hint[1], served))
		f.push()
	}
	f.push()
	Equal(t, owner.requests.Load(), int64(2+len(hints)))
}

func TestAServerThatFailedIsCheckedBeforeItsNextRequest(t *testing.T) {
	t.Parallel()
	patience := 2 * time.Second // which the silent server must not use up
	for _, fault := range []http.HandlerFunc{Silence, Refuse(503, "not-ready"), Refuse(401, "unauthenticated"), HangUp} {
		first, second := memberOf(t, "Perth"), memberOf(t, "not yet")
		f := newForwarded(t, patience, first.address(), second.address())
		f.reach(first)
		f.pushUntil(&f.failedChecks, 1)
		first.set(ready("Another"), fault)
		second.set(ready("Perth"), served)
		direct, indirect := first.requests.Load(), f.home.requests.Load()
		f.suspend(time.Second)
		f.push()
		Equal(t, f.home.requests.Load(), indirect+1)
		f.reach(second)
		Equal(t, first.requests.Load(), direct+1)
		patience = time.Minute
	}
}

func TestTheOwnerIsFoundAgainWhileTheConfiguredServerIsDown(t *testing.T) {
	t.Parallel()
	for _, first := range []http.HandlerFunc{served, Refuse(503, "not-ready")} {
		owner := newMember(t, httptest.NewServer, ready("Perth"), first)
		f := newForwarded(t, 0, owner.address())
		f.reach(owner)
		owner.set(HangUp, HangUp)
		f.home.set(HangUp, func(w http.ResponseWriter, r *http.Request) {
			owner.set(ready("Perth"), served)
			HangUp(w, r)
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
		Refuse(503, "not-ready")(w, r)
	}, HangUp)
	f := newForwarded(t, 2*time.Second, owner.address())
	f.home.set(HangUp, hinting(owner.address(), "Perth", Refuse(503, "not-ready")))
	Expect(t, f.client.push(), ErrUnavailable)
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
	f := newForwarded(t, 0, first.address(), second.address())
	f.reach(first)
	first.set(ready("Perth"), Silence)
	second.set(ready("Perth"), Silence)
	f.suspend(time.Second)
	before := first.requests.Load()
	Expect(t, f.renew(200*time.Millisecond), nil)
	Equal(t, first.requests.Load()+second.requests.Load() > before, true)
}

func TestARenewalLeavesAHangingServerWhenTheOwnerIsFoundButOnlyOnce(t *testing.T) {
	t.Parallel()
	notReady := Refuse(503, "not-ready")
	owner := newMember(t, httptest.NewServer, notReady, notReady)
	first := newMember(t, httptest.NewServer, HangUp, HangUp)
	second := newMember(t, httptest.NewServer, HangUp, func(w http.ResponseWriter, r *http.Request) {
		first.set(HangUp, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(3 * time.Second) // a slow answer, in which the owner passes another check
			served(w, r)
		})
		owner.set(ready("Perth"), notReady)
		Silence(w, r)
	})
	client := newClient(t, settings.Arguments{URLs: []string{first.URL, second.URL}}, Options{Patience: 10 * time.Minute})
	first.set(HangUp, func(w http.ResponseWriter, r *http.Request) {
		client.suspend(10 * time.Second) // with this round trip each attempt may take 20 s
		hinting(owner.address(), "Perth", OK(`{"lock":"a","token":"1.0","fence":1,"ttl_ms":600000}`))(w, r)
	})
	Expect(t, client.push(), nil)
	first.set(HangUp, notReady)
	began := time.Now()
	Expect(t, client.renew(20*time.Second), nil)
	Equal(t, time.Since(began) < 20*time.Second, true)
	Equal(t, owner.requests.Load(), 1)
	first.set(HangUp, served)
	owner.set(ready("Perth"), served)
}

func TestASecondMoveIsFollowed(t *testing.T) {
	perth, oslo := memberOf(t, "Perth"), memberOf(t, "Oslo")
	f := newForwarded(t, 0, perth.address())
	f.reach(perth)
	for _, m := range []*member{f.home, perth} {
		m.set(HangUp, hinting(oslo.address(), "Oslo", served))
	}
	f.reach(oslo)
	Equal(t, perth.requests.Load(), 2)
}

func TestARawRequestNeitherGivesNorFollowsAHint(t *testing.T) {
	owner := memberOf(t, "Perth")
	f := newForwarded(t, 0, owner.address())
	f.reach(owner)
	f.home.set(HangUp, hinting(owner.address(), "Oslo", OK(`{}`)))
	Expect(t, f.raw(), nil)
	Equal(t, owner.requests.Load(), 1)
	f.push()
	Equal(t, owner.requests.Load(), 2)
}

func TestACheckDelaysNoRequestAndEndsWithTheClient(t *testing.T) {
	ended := make(chan struct{})
	owner := newMember(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) { Silence(w, r); close(ended) }, HangUp)
	f := newForwarded(t, 0, owner.address())
	f.pushUntil(&owner.checks, 1)
	Equal(t, f.failedChecks.Load(), 0)
	f.Close(0)
	select {
	case <-ended:
	case <-time.After(4 * time.Second): // before the check times out
		t.Error("the check goes on")
	}
}

func TestTheIndexOfARawAnswerIsNotThatOfTheZone(t *testing.T) {
	var sentAfter atomic.Value
	home := newMember(t, httptest.NewServer, HangUp, func(w http.ResponseWriter, r *http.Request) {
		sentAfter.Store(r.Header.Get("Sent-After"))
		w.Header().Set("Lock-Index", "491")
		served(w, r)
	})
	client := newClient(t, settings.Arguments{URLs: []string{home.URL}}, Options{})
	Expect(t, client.raw(), nil)
	Expect(t, client.push(), nil)
	Equal(t, sentAfter.Load().(string), "0")
}

// listing names members to a request that has another version of the list.
func listing(version string, isDev bool, members ...*member) http.HandlerFunc {
	addresses := []string{}
	for _, m := range members {
		addresses = append(addresses, m.address())
	}
	list := Must(json.Marshal(map[string]any{"version": version, "group": "Home", "addresses": addresses, "dev": isDev}))
	return func(w http.ResponseWriter, r *http.Request) {
		if known := r.Header.Get("Tenure-Members"); known != "" && known != version {
			w.Header().Set("Tenure-Members", string(list))
		}
		served(w, r)
	}
}

func TestMembersAreCheckedAfterAFailureAndUsedUntilTheyFail(t *testing.T) {
	stranger, silent := memberOf(t, "Another"), newMember(t, httptest.NewServer, Silence, Silence)
	good := newMember(t, httptest.NewServer, ready("Home"), func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Tenure-Group") + r.Header.Get("Tenure-Members"); got != "Home1" {
			t.Errorf("the group and version are %q", got)
		}
		served(w, r)
	})
	f := newForwarded(t, 0)
	f.home.set(HangUp, listing("1", false, f.home, stranger, silent, good))
	f.pushUntil(&f.home.requests, 20)
	Equal(t, good.checks.Load(), 0)

	f.home.set(HangUp, HangUp)
	f.push()
	failures := f.home.requests.Load()
	Expect(t, f.raw(), nil)
	Equal(t, good.requests.Load(), 2)
	Equal(t, f.home.requests.Load(), failures)
	Equal(t, stranger.requests.Load()+silent.requests.Load()+f.home.checks.Load(), 0)

	f.home.set(HangUp, served)
	good.set(ready("Home"), Refuse(503, "not-ready"))
	f.pushUntil(&f.home.requests, failures+20)
	Equal(t, good.requests.Load(), 3)
}

func TestAClientOutlastsTheReplacementOfAllServers(t *testing.T) {
	second, third := memberOf(t, "Home"), memberOf(t, "Home")
	f := newForwarded(t, 0)
	f.home.set(HangUp, listing("1", false, second))
	second.set(ready("Home"), listing("2", false, third))
	for _, m := range []*member{f.home, second} {
		f.push()
		m.set(HangUp, HangUp)
	}
	f.push()
	Equal(t, third.requests.Load(), 1)
}

func TestWithoutDiscoveryNoMemberIsChecked(t *testing.T) {
	other := memberOf(t, "Home")
	home := NewMock(t, listing("1", false, other), HangUp)
	client := clientOf(t, time.Second, home)
	Expect(t, client.push(), nil)
	Equal(t, (<-home.Requests).Header.Get("Tenure-Members"), "0")
	Expect(t, client.push(), ErrUnavailable)
	Equal(t, other.checks.Load(), 0)
}

func TestWithoutDiscoveryTheOwnerIsNotUsed(t *testing.T) {
	client := clientOf(t, 0, NewMock(t, hinting(memberOf(t, "Perth").address(), "Perth", served)))
	Expect(t, client.push(), nil)
	Equal(t, client.owner.hasHosts(), false)
}

func TestWithoutSettingsTheClientWarnsOnceUnlessTheServerIsForDevelopment(t *testing.T) {
	for _, test := range []struct {
		handler   http.HandlerFunc
		isDefault bool
		warnings  int
	}{{listing("1", false), true, 1}, {served, true, 1}, {listing("1", true), true, 0}, {served, false, 0}} {
		m, lines := NewMock(t, Refuse(503, "not-ready"), test.handler), make(LogLines, 10)
		s := Must(settings.Load(settings.Arguments{URLs: []string{m.URL}, Discovery: new(bool), IgnoreEnv: true}))
		s.IsDefault = test.isDefault
		client := clientWith(t, s, Options{Log: lines.Logger()})
		Expect(t, client.push(), nil)
		Expect(t, client.push(), nil)
		if Equal(t, len(lines), test.warnings); test.warnings > 0 {
			Mentions(t, <-lines, "TENURE_ENDPOINTS")
		}
	}
}

func TestARequestLeavesASilentServerWhenAMemberIsFound(t *testing.T) {
	t.Parallel()
	repeated := make(chan struct{})
	good := newMember(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		<-repeated
		ready("Home")(w, r)
	}, served)
	home := NewMock(t, listing("1", false, good), Silence, func(w http.ResponseWriter, r *http.Request) { close(repeated); Silence(w, r) })
	client := newClient(t, settings.Arguments{URLs: []string{home.URL}}, Options{Patience: 6 * time.Second}) // two timeouts
	Expect(t, client.push(), nil)
	Expect(t, client.push(), nil)
}
