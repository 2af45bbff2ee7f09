package transport

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

func TestFailuresMoveToTheNextServerWithTheSameKey(t *testing.T) {
	elsewhere := NewMock(t, OK(`{}`))
	for _, failure := range []http.HandlerFunc{
		HangUp, Refuse(429, "busy"), Refuse(503, "no-quorum"), Reply(202, "application/json", `{}`),
		Reply(200, "text/html", `{}`), OK(`{"lock"`), Reply(404, "application/problem+json", `{}`),
		http.RedirectHandler(elsewhere.URL, 307).ServeHTTP,
	} {
		bad, good := NewMock(t, failure), NewMock(t, OK(Granted))
		client := clientOf(t, 0, bad, good)
		Expect(t, client.push(), nil)
		Must(client.Send(ctx, &Request{Method: "DELETE", Path: "/locks/-?name=a", Token: "1.0", Key: client.NewKey()}, nil))
		Equal(t, len(bad.Requests), 1)
		Equal(t, (<-good.Requests).Header.Get("Idempotency-Key"), (<-bad.Requests).Header.Get("Idempotency-Key"))
		Equal(t, (<-good.Requests).Header.Get("Sent-After"), "") // the release
	}
	Equal(t, len(elsewhere.Requests), 0)
}

func TestALateRequestIsRepeatedAtTheSameServerWhileTheIndexChanges(t *testing.T) {
	first, second := NewMock(t, Refuse(412, "late")), NewMock(t, OK(`{}`))
	Expect(t, clientOf(t, 0, first, second).push(), nil)
	Equal(t, len(first.Requests), 2)
	Equal(t, (<-first.Requests).Header.Get("Sent-After"), "0")
	Equal(t, (<-first.Requests).Header.Get("Sent-After"), "7")
}

func TestAQuotaIsFinal(t *testing.T) {
	err := clientOf(t, 0, NewMock(t, Refuse(429, "quota"), OK(`{}`))).push()
	var refusal *Refusal
	Equal(t, errors.As(err, &refusal) && refusal.Status == 429, true)
}

func TestAProxysRefusalFailsAtOnce(t *testing.T) {
	m := NewMock(t, Reply(401, "text/html", ""), OK(`{}`))
	err := clientOf(t, 0, m).push()
	Expect(t, err, ErrUnavailable)
}

func TestARenewalOutlastsAProxysRefusal(t *testing.T) {
	Expect(t, clientOf(t, 0, NewMock(t, Reply(403, "text/html", ""), served)).renew(FirstTimeout), nil)
}

func TestAnImpatientClientLeavesAFrozenServer(t *testing.T) {
	t.Parallel()
	frozen, healthy := NewMock(t, Silence), NewMock(t, OK(Granted))
	Expect(t, clientOf(t, 1500*time.Millisecond, frozen, healthy).push(), nil)
	Expect(t, clientOf(t, 1500*time.Millisecond, frozen, healthy).wait(ctx), nil)
}

func TestARenewalThatTimedOutStaysOpenUntilTheNextHasTimedOut(t *testing.T) {
	t.Parallel()
	firstClosed, thirdSent := make(chan struct{}), make(chan struct{})
	m := NewMock(t,
		func(w http.ResponseWriter, r *http.Request) { Silence(w, r); close(firstClosed) },
		func(w http.ResponseWriter, r *http.Request) {
			for _, event := range []chan struct{}{firstClosed, thirdSent} {
				select {
				case <-event:
				case <-r.Context().Done():
					return
				}
			}
			OK(`{"ttl_ms":60000}`)(w, r)
		},
		func(w http.ResponseWriter, r *http.Request) { close(thirdSent); Silence(w, r) },
		Silence)
	client := clientOf(t, 0, m)
	Expect(t, client.renew(100*time.Millisecond), nil)
}

func TestTheFirstAttemptOfARenewalOutlastsThoseAtOtherServers(t *testing.T) {
	t.Parallel()
	thirdSent := make(chan struct{})
	slow := NewMock(t, func(w http.ResponseWriter, r *http.Request) { <-thirdSent; OK(`{"ttl_ms":30000}`)(w, r) }, Silence)
	third := NewMock(t, func(w http.ResponseWriter, r *http.Request) { close(thirdSent); Silence(w, r) }, Silence)
	Expect(t, clientOf(t, 0, slow, NewMock(t, Silence), third).renew(time.Second), nil)
}

func TestASlowConnectionIsUsedAgain(t *testing.T) {
	renewed, timedOut := OK(`{"ttl_ms":30000}`), make(chan struct{})
	slow := NewMock(t, OK(Granted), func(w http.ResponseWriter, r *http.Request) { <-timedOut; renewed(w, r) }, renewed)
	next := NewMock(t, func(w http.ResponseWriter, r *http.Request) { close(timedOut); Silence(w, r) })
	client := clientOf(t, 0, slow, next)
	Expect(t, client.push(), nil)
	Expect(t, client.renew(200*time.Millisecond), nil)
	Expect(t, client.renew(time.Second), nil)
	<-slow.Requests
	Equal(t, (<-slow.Requests).RemoteAddr, (<-slow.Requests).RemoteAddr)
}

func TestARequestFailsOnlyIfAllServersRefuseItsAPIKey(t *testing.T) {
	unknown := Refuse(401, "unauthenticated")
	lagging, current := NewMock(t, unknown, OK(`{"ttl_ms":30000}`), unknown), NewMock(t, OK(Granted), unknown)
	client := newClient(t, settings.Arguments{URLs: []string{lagging.URL, current.URL}, APIKey: "tnr_new"}, Options{})
	Expect(t, client.push(), nil)
	Expect(t, client.renew(100*time.Millisecond), nil)
	Equal(t, errors.As(client.renew(100*time.Millisecond), new(*Refusal)), true)
}

func TestARefusalOfAReplacedAPIKeyIsRepeatedWithTheNewOne(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	writeFile(t, file, "tnr_old")
	m := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
		writeFile(t, file, "tnr_new")
		Refuse(401, "unauthenticated")(w, r)
	}, served)
	Expect(t, newClient(t, settings.Arguments{URLs: []string{m.URL}, APIKey: "@" + file}, Options{}).wait(ctx), nil)
}

func TestNoIdleConnectionIsUsedAfterAFailure(t *testing.T) {
	t.Parallel()
	for _, failure := range []http.HandlerFunc{Refuse(503, "not-ready"), Reply(502, "text/html", ""), Silence} {
		bothOpen := make(chan struct{})
		m := NewMock(t,
			func(w http.ResponseWriter, r *http.Request) { <-bothOpen; served(w, r) },
			func(w http.ResponseWriter, r *http.Request) { close(bothOpen); served(w, r) },
			failure, served)
		client, pushed := clientOf(t, 0, m), make(chan error)
		go func() { pushed <- client.push() }()
		Expect(t, errors.Join(client.push(), <-pushed), nil)
		Expect(t, client.push(), nil)
		first, second, _, last := <-m.Requests, <-m.Requests, <-m.Requests, <-m.Requests
		Equal(t, last.RemoteAddr != first.RemoteAddr && last.RemoteAddr != second.RemoteAddr, true)
	}
}

func TestTheTimeoutDoublesOnceInARound(t *testing.T) {
	call := newCall(ctx, clientOf(t, 0, NewMock(t, served), NewMock(t, served), NewMock(t, served)).Transport, &Request{})
	var timeouts []time.Duration
	call.run(ctx, func(context.Context, *server, uint64) (*Answer, error) {
		if timeouts = append(timeouts, call.timeout()); len(timeouts) < 7 {
			return nil, errTimeout
		}
		return &Answer{}, nil
	})
	Mentions(t, timeouts, "[2s 2s 2s 4s 4s 4s 8s]")
}

// sendUntilServed gives each of its requests 200 ms.
func (c *client) sendUntilServed(t *testing.T, newRequest func() *Request) {
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); {
		short, cancel := context.WithCancel(ctx)
		time.AfterFunc(200*time.Millisecond, cancel)
		if c.do(short, newRequest()) == nil {
			return
		}
	}
	t.Fatal("no request was served")
}

func newRead() *Request { return &Request{Method: "GET", Path: "/locks/-?name=a"} }

func TestShortCallsLeaveAFrozenServer(t *testing.T) {
	t.Parallel()
	client := clientOf(t, 0, NewMock(t, Silence), NewMock(t, served))
	client.sendUntilServed(t, client.newClaim)
	clientOf(t, 0, NewMock(t, Silence), NewMock(t, served)).sendUntilServed(t, newRead)
}

func TestAMissedDeadlineIsNoFailureOfTheServer(t *testing.T) {
	t.Parallel()
	client := clientOf(t, 0, NewMock(t, Silence), NewMock(t, served))
	first := client.configured()[0]
	short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	Expect(t, client.do(short, newRead()), context.DeadlineExceeded)
	Equal(t, client.configured()[0], first)
	Equal(t, first.isSuspect.Load(), false)
}

// A distantDeadline is always this far away.
type distantDeadline struct {
	context.Context
	distance time.Duration
}

func (d distantDeadline) Deadline() (time.Time, bool) { return time.Now().Add(d.distance), true }

func TestTheFirstAttemptLeavesTimeBeforeADeadline(t *testing.T) {
	for distance, want := range map[time.Duration]string{time.Second: "[1s 2s]", 4500 * time.Millisecond: "[1.5s 2s]", time.Hour: "[2s 2s]"} {
		call := newCall(distantDeadline{ctx, distance}, clientOf(t, 0, NewMock(t, served), NewMock(t, served)).Transport, &Request{})
		var timeouts []time.Duration
		call.run(ctx, func(context.Context, *server, uint64) (*Answer, error) {
			if timeouts = append(timeouts, call.timeout().Round(500*time.Millisecond)); len(timeouts) < 2 {
				return nil, errTimeout
			}
			return &Answer{}, nil
		})
		Mentions(t, timeouts, want)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	Mentions(t, clientOf(t, time.Second, NewMock(t, Reply(400, "text/plain", "an HTTPS server\n"), Silence)).push(), "HTTPS server")
	Mentions(t, clientOf(t, 0, NewMock(t, Refuse(401, "unauthenticated"))).push(), "TENURE_API_KEY")
}

func TestAKeyThatExpiresCausesOneWarningADay(t *testing.T) {
	var log strings.Builder
	m := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Tenure-Key-Expires-In", "600000")
		served(w, r)
	})
	client := newClient(t, settings.Arguments{URLs: []string{m.URL}}, Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	for _, warnings := range []int{1, 1, 2, 2} {
		Expect(t, client.push(), nil)
		Equal(t, strings.Count(log.String(), "the API key expires"), warnings)
		client.slept.Add(int64(13 * time.Hour))
	}
}
