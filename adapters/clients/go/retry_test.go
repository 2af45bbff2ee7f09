package tenure_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

const granted = `{"lock":"a","token":"1.0","fence":1,"ttl_ms":30000,"item":{"item":"1","attempts":1}}`

// A mock answers with its handlers in turn, and then repeats the last.
type mock struct {
	*httptest.Server
	requests chan *http.Request
}

func newMock(t *testing.T, handlers ...http.HandlerFunc) *mock {
	m := &mock{requests: make(chan *http.Request, 1000)}
	var count atomic.Int64
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		handler := handlers[min(int(count.Add(1)), len(handlers))-1]
		m.requests <- r
		handler(w, r)
	}))
	t.Cleanup(m.Close)
	return m
}

func answer(status int, kind, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.Header().Set("Lock-Index", "7")
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func ok(body string) http.HandlerFunc { return answer(200, "application/json", body) }

func refuse(status int, code string) http.HandlerFunc {
	return answer(status, "application/problem+json", fmt.Sprintf(`{"code":%q,"status":%d}`, code, status))
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func silence(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func clientOf(t *testing.T, patience time.Duration, mocks ...*mock) *tenure.Client {
	config := tenure.Config{Patience: patience}
	for _, m := range mocks {
		config.URLs = append(config.URLs, m.URL)
	}
	return newClient(t, config)
}

func TestFailuresMoveToTheNextServerWithTheSameKey(t *testing.T) {
	elsewhere := newMock(t, ok(`{}`))
	for _, failure := range []http.HandlerFunc{
		hangUp, refuse(429, "busy"), refuse(503, "no-quorum"), answer(202, "application/json", `{}`),
		answer(200, "text/html", `{}`), ok(`{"lock"`), answer(404, "application/problem+json", `{}`),
		http.RedirectHandler(elsewhere.URL, 307).ServeHTTP,
	} {
		bad, good := newMock(t, failure), newMock(t, ok(granted))
		client := clientOf(t, 0, bad, good)
		expect(t, must(client.Lock(ctx, "a")).Release(ctx), nil)
		equal(t, len(bad.requests), 1)
		equal(t, (<-good.requests).Header.Get("Idempotency-Key"), (<-bad.requests).Header.Get("Idempotency-Key"))
		equal(t, (<-good.requests).Header.Get("Sent-After"), "") // the release
	}
	equal(t, len(elsewhere.requests), 0)
}

func TestALateRequestIsRepeatedAtTheSameServerWhileTheIndexChanges(t *testing.T) {
	first, second := newMock(t, refuse(412, "late")), newMock(t, ok(`{}`))
	must(clientOf(t, 0, first, second).Push(ctx, "q", nil))
	equal(t, len(first.requests), 2)
	equal(t, (<-first.requests).Header.Get("Sent-After"), "0")
	equal(t, (<-first.requests).Header.Get("Sent-After"), "7")
}

func TestAQuotaIsFinal(t *testing.T) {
	_, err := clientOf(t, 0, newMock(t, refuse(429, "quota"), ok(`{}`))).Push(ctx, "q", nil)
	var refusal *tenure.Error
	equal(t, errors.As(err, &refusal) && refusal.Status == 429, true)
}

func TestAProxysRefusalFailsAtOnce(t *testing.T) {
	m := newMock(t, answer(401, "text/html", ""), ok(`{}`))
	_, err := clientOf(t, 0, m).Push(ctx, "q", nil)
	expect(t, err, tenure.ErrUnavailable)
}

func TestAnImpatientClientLeavesAFrozenServer(t *testing.T) {
	t.Parallel()
	frozen, healthy := newMock(t, silence), newMock(t, ok(granted))
	must(clientOf(t, 1500*time.Millisecond, frozen, healthy).Inspect(ctx, "a"))
	must(clientOf(t, 1500*time.Millisecond, frozen, healthy).Lock(ctx, "a"))
}

func TestARenewalThatTimedOutStaysOpenUntilTheNextHasTimedOut(t *testing.T) {
	t.Parallel()
	firstClosed, thirdSent := make(chan struct{}), make(chan struct{})
	m := newMock(t, ok(granted),
		func(w http.ResponseWriter, r *http.Request) { silence(w, r); close(firstClosed) },
		func(w http.ResponseWriter, r *http.Request) {
			for _, event := range []chan struct{}{firstClosed, thirdSent} {
				select {
				case <-event:
				case <-r.Context().Done():
					return
				}
			}
			ok(`{"ttl_ms":60000}`)(w, r)
		},
		func(w http.ResponseWriter, r *http.Request) { close(thirdSent); silence(w, r) },
		silence)
	lock := must(clientOf(t, 0, m).Lock(ctx, "a", tenure.TTL(time.Minute)))
	expect(t, tenure.Renew(lock, 100*time.Millisecond), nil)
}

func TestASlowConnectionIsUsedAgain(t *testing.T) {
	renewed, timedOut := ok(`{"ttl_ms":30000}`), make(chan struct{})
	slow := newMock(t, ok(granted), func(w http.ResponseWriter, r *http.Request) { <-timedOut; renewed(w, r) }, renewed)
	next := newMock(t, func(w http.ResponseWriter, r *http.Request) { close(timedOut); silence(w, r) })
	lock := must(clientOf(t, 0, slow, next).Lock(ctx, "a"))
	expect(t, tenure.Renew(lock, 200*time.Millisecond), nil)
	expect(t, tenure.Renew(lock, time.Second), nil)
	<-slow.requests
	equal(t, (<-slow.requests).RemoteAddr, (<-slow.requests).RemoteAddr)
}

func TestARequestFailsOnlyIfAllServersRefuseItsAPIKey(t *testing.T) {
	unknown := refuse(401, "unauthenticated")
	lagging, current := newMock(t, unknown, ok(`{"ttl_ms":30000}`), unknown), newMock(t, ok(granted), unknown)
	lock := must(newClient(t, tenure.Config{URLs: []string{lagging.URL, current.URL}, APIKey: "tnr_new"}).Lock(ctx, "a"))
	expect(t, tenure.Renew(lock, 100*time.Millisecond), nil)
	equal(t, errors.As(tenure.Renew(lock, 100*time.Millisecond), new(*tenure.Error)), true)
}

func TestAnOldKeyIsNotSent(t *testing.T) {
	suspends := make(chan func(time.Duration), 1)
	pause := func(w http.ResponseWriter, r *http.Request) {
		(<-suspends)(50 * time.Second)
		refuse(503, "no-quorum")(w, r)
	}
	m := newMock(t, ok(granted), pause, refuse(409, "not-held"))
	client := clientOf(t, time.Hour, m)
	suspends <- tenure.Suspendable(client)
	item := must(client.Take(ctx, "q"))
	expect(t, item.Done(ctx), tenure.ErrUnavailable)
	expect(t, item.Done(ctx), tenure.ErrLost)
	<-m.requests
	equal(t, (<-m.requests).Header.Get("Idempotency-Key") == (<-m.requests).Header.Get("Idempotency-Key"), false)
}

func TestAGrantThatIsOverIsClaimedAgain(t *testing.T) {
	m := newMock(t, refuse(409, "over"), ok(granted))
	must(clientOf(t, 0, m).Lock(ctx, "a"))
	equal(t, (<-m.requests).Header.Get("Idempotency-Key") == (<-m.requests).Header.Get("Idempotency-Key"), false)
}

func TestACancelledTicketThatBecameAGrantIsReleased(t *testing.T) {
	waiting, cancel := context.WithCancel(ctx)
	m := newMock(t, func(w http.ResponseWriter, r *http.Request) { cancel(); silence(w, r) },
		answer(202, "application/json", `{"ticket":"5"}`), refuse(404, "no-such-ticket"), ok(granted))
	_, err := clientOf(t, time.Hour, m).Lock(waiting, "a")
	equal(t, err, context.Canceled)
	for _, want := range []string{"POST locks/a", "POST locks/a", "DELETE tickets/5", "POST locks/a", "DELETE locks/a"} {
		r := <-m.requests
		equal(t, r.Method+" "+strings.TrimPrefix(r.RequestURI, "/v1/"), want)
	}
}

func TestHeadersZoneAndWarnings(t *testing.T) {
	m, lines := newMock(t, ok(`{"warnings":["mind the gap"]}`)), make(logLines, 10)
	client := newClient(t, tenure.Config{
		URLs: []string{m.URL + "/api/"}, Zone: "prod", APIKey: "tnr_key", Logger: lines.logger(),
		Traceparent: func(context.Context) string { return "00-trace" },
	})
	must(client.Push(ctx, "a/b:c", nil))
	must(client.Push(ctx, "q", nil))
	r := <-m.requests
	equal(t, r.RequestURI, "/api/v1/zones/prod/queues/a%2Fb%3Ac/items")
	equal(t, r.Header.Get("Authorization"), "Bearer tnr_key")
	equal(t, r.Header.Get("Traceparent"), "00-trace")
	equal(t, (<-m.requests).RemoteAddr, r.RemoteAddr)
	equal(t, len(lines), 1)
	equal(t, strings.Contains(<-lines, "mind the gap"), true)
}

func TestTLS(t *testing.T) {
	secure := httptest.NewUnstartedServer(ok(`{}`))
	secure.EnableHTTP2, secure.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	_, err := newClient(t, tenure.Config{URLs: []string{secure.URL}, Patience: time.Hour}).Push(ctx, "q", nil)
	expect(t, err, tenure.ErrUnavailable)
	equal(t, strings.Contains(err.Error(), "TENURE_CA"), true)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	must(newClient(t, tenure.Config{URLs: []string{secure.Listener.Addr().String()}, CA: "\ufeff" + string(ca)}).Push(ctx, "q", nil))

	for want, config := range map[string]tenure.Config{
		"names the host": {URLs: []string{strings.Replace(secure.URL, "127.0.0.1", "localhost", 1)}, CA: string(ca)},
		"HTTPS server":   {URLs: []string{newMock(t, answer(400, "text/plain", "an HTTPS server\n"), silence).URL}, Patience: time.Second},
		"TENURE_API_KEY": {URLs: []string{newMock(t, refuse(401, "unauthenticated")).URL}},
	} {
		if _, err := newClient(t, config).Inspect(ctx, "a"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAWatchOutlastsAFailedPoll(t *testing.T) {
	t.Parallel()
	m := newMock(t, ok(`{}`), answer(403, "text/html", ""), ok(`{"waiting":1}`))
	for state, err := range clientOf(t, 0, m).Watch(ctx, "a") {
		if expect(t, err, nil); state.Waiting == 1 {
			break
		}
	}
}

func TestEitherPortOfAServerWorks(t *testing.T) {
	port := must(net.ResolveTCPAddr("tcp", strings.TrimPrefix(server.URL, "http://"))).Port
	native := fmt.Sprint("127.0.0.1:", port+1)
	must(newClient(t, tenure.Config{URLs: []string{native}}).Inspect(ctx, "a"))
	for _, name := range []string{"TENURE_URLS", "TENURE_API_KEY", "TENURE_CA", "TENURE_ZONE"} {
		t.Setenv(name, "")
	}
	t.Setenv("TENURE_ENDPOINTS", native)
	client := must(tenure.New(tenure.Config{}))
	defer client.Close()
	must(client.Inspect(ctx, "a"))
}

func TestAWaitOutlastsItsPatienceAndASuspend(t *testing.T) {
	t.Parallel()
	checks, suspends := make(chan *http.Request, 100), make(chan func(time.Duration), 1)
	m := newMock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			checks <- r
			ok(`{"status":"ready"}`)(w, r)
			return
		}
		(<-suspends)(time.Hour)
		for range 3 {
			select {
			case check := <-checks:
				if check.Header.Get("Authorization") == "" {
					t.Error("a proxy would refuse the check, which has no API key")
				}
			case <-r.Context().Done():
				return
			}
		}
		ok(granted)(w, r)
	})
	client := newClient(t, tenure.Config{URLs: []string{m.URL}, APIKey: "tnr_key", Patience: 2 * time.Second})
	suspends <- tenure.Suspendable(client)
	must(client.Lock(ctx, "a", tenure.Static()))
}
