package transport

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// A named client knows one name, whose addresses are on loopback and have one port.
type named struct {
	*client
	ips     atomic.Value // of []string; if it is empty, the resolver hangs
	lookups atomic.Int64
}

// newNamed serves with the first handler at 127.0.0.1, with the second at 127.0.0.2, and so on.
// Nothing listens where a handler is nil.
func newNamed(t *testing.T, handlers ...http.HandlerFunc) *named {
	port, ips := "0", []string{}
	for at, handler := range handlers {
		ips = append(ips, "127.0.0."+strconv.Itoa(at+1))
		listener := Must(net.Listen("tcp", net.JoinHostPort(ips[at], port)))
		_, port, _ = net.SplitHostPort(listener.Addr().String())
		if handler == nil {
			defer listener.Close()
			continue
		}
		s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
		s.Start()
		t.Cleanup(s.Close)
	}
	n := &named{client: newClient(t, settings.Arguments{URLs: []string{"http://locks.invalid:" + port}}, Options{})}
	n.ips.Store(ips)
	n.resolve = func(context.Context, string) ([]string, error) {
		n.lookups.Add(1)
		if ips := n.ips.Load().([]string); len(ips) > 0 {
			return ips, nil
		}
		<-t.Context().Done()
		return nil, errors.New("no answer")
	}
	return n
}

func counting(count *atomic.Int64, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { count.Add(1); next(w, r) }
}

func TestEachAddressOfANameIsAServer(t *testing.T) {
	t.Parallel()
	var failures atomic.Int64
	n := newNamed(t, counting(&failures, Silence), counting(&failures, Refuse(503, "not-ready")), served)
	Expect(t, n.push(), nil)
	Expect(t, n.push(), nil)
	Equal(t, failures.Load(), 2)
}

func TestAnAddressThatRefusesCostsNoPauseAndHidesNoError(t *testing.T) {
	call := newCall(ctx, newNamed(t, nil, served).Transport, &Request{Method: "GET", Path: "/v1/me"})
	Must(call.do(ctx))
	Equal(t, call.pause, firstPause)

	var attempts atomic.Int64
	Mentions(t, newNamed(t, nil, counting(&attempts, Reply(403, "text/html", ""))).push(), "status 403")
	Equal(t, attempts.Load(), 1)
}

func TestANameIsResolvedAgainAfterAFailureButNotWaitedFor(t *testing.T) {
	t.Parallel()
	var isGone atomic.Bool
	var attempts atomic.Int64
	n := newNamed(t, func(w http.ResponseWriter, r *http.Request) {
		if isGone.Load() {
			HangUp(w, r)
		}
		served(w, r)
	}, func(w http.ResponseWriter, r *http.Request) {
		if attempts.Add(1) == 2 {
			Refuse(503, "no-quorum")(w, r)
		} else {
			served(w, r)
		}
	})
	n.ips.Store([]string{"127.0.0.1"})
	began := time.Now()
	Expect(t, n.push(), nil)
	n.ips.Store([]string{"127.0.0.2"})
	isGone.Store(true)
	Expect(t, n.push(), nil)
	Equal(t, n.lookups.Load() <= 1+int64(time.Since(began)/lookupInterval), true)

	n.ips.Store([]string{})
	n.suspend(lookupInterval)
	Expect(t, n.push(), nil)
	Equal(t, attempts.Load(), 3)
}

func TestARequestLeavesASilentAddressWhenItsNameHasAnother(t *testing.T) {
	t.Parallel()
	for _, isRenewal := range []bool{false, true} {
		repeated := make(chan struct{})
		var attempts atomic.Int64
		n := newNamed(t, func(w http.ResponseWriter, r *http.Request) {
			if attempts.Add(1) == 1 {
				close(repeated)
			}
			Silence(w, r)
		}, served)
		n.ips.Store([]string{"127.0.0.1"})
		<-n.hosts[0].refresh()
		n.suspend(lookupInterval)
		n.resolve = func(context.Context, string) ([]string, error) { <-repeated; return []string{"127.0.0.2"}, nil }
		n.hosts[0].refresh()
		n.latency.Store(int64(maxTimeout))
		call := newCall(ctx, n.Transport, &Request{Method: "PATCH", Path: "/locks/-?name=a", IsRenewal: isRenewal, Patience: maxTimeout})
		call.failures[n.configured()[0]] = errTimeout // its first attempt; the second would use up the patience
		_, err := call.do(t.Context())
		Expect(t, err, nil)
	}
}

func TestANameWithoutAnAnswerLeavesTimeForTheNext(t *testing.T) {
	t.Parallel()
	fresh := func() *client {
		client := newClient(t, settings.Arguments{URLs: []string{"http://locks.invalid", NewMock(t, served).URL}}, Options{})
		client.resolve = func(context.Context, string) ([]string, error) {
			<-t.Context().Done()
			return nil, errors.New("no answer")
		}
		return client
	}
	Expect(t, fresh().push(), nil)
	fresh().sendUntilServed(t, newRead)
}
