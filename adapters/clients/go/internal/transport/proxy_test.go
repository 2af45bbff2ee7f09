package transport

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

func tunnelTo(s *secure) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		near, _, _ := w.(http.Hijacker).Hijack()
		defer near.Close()
		far := Must(net.Dial("tcp", s.Listener.Addr().String()))
		io.WriteString(near, "HTTP/1.0 200 Connection established\r\n\r\n")
		go func() { io.Copy(far, near); far.Close() }()
		io.Copy(near, far)
	}
}

func clientBehind(t *testing.T, proxy *Mock, apiKey string) *client {
	url := strings.Replace(proxy.URL, "127.0.0.1", "ann:secret@gate.invalid", 1)
	c := newClient(t, settings.Arguments{URLs: []string{"locks.invalid:7600"}, APIKey: apiKey, Proxy: url}, Options{Patience: time.Hour})
	c.resolve = func(_ context.Context, name string) ([]string, error) {
		if name != "gate.invalid" {
			t.Errorf("%s was looked up", name)
		}
		return []string{"127.0.0.1"}, nil
	}
	return c
}

func TestAProxyGetsTheNameAndItsPasswordAndChangesNoTrust(t *testing.T) {
	authority := issue("authority", true, nil)
	proxy := NewMock(t, tunnelTo(newSecure(t, issue(clusterName, false, authority), authority)))
	Expect(t, clientBehind(t, proxy, authority.apiKey()).push(), nil)
	r := <-proxy.Requests
	Equal(t, r.Method+" "+r.RequestURI, "CONNECT locks.invalid:7600")
	Equal(t, r.Header.Get("Proxy-Authorization"), "Basic YW5uOnNlY3JldA==")
	Equal(t, r.Header.Get("Authorization"), "")
	Mentions(t, clientBehind(t, proxy, issue("other", true, nil).apiKey()).push(), "trusted certificate")
}

func TestAGuessedPortThatTheProxyRefusesIsLeft(t *testing.T) {
	authority := issue("authority", true, nil)
	proxy := NewMock(t, Reply(403, "text/plain", ""), tunnelTo(newSecure(t, issue(clusterName, false, authority), authority)))
	c := clientBehind(t, proxy, authority.apiKey())
	c.hosts[0].Port, c.hosts[0].Fallback = 7599, 7600
	Expect(t, c.push(), nil)
	Equal(t, (<-proxy.Requests).Host+" "+(<-proxy.Requests).Host, "locks.invalid:7599 locks.invalid:7600")
}

func TestOnlyWrongCredentialsEndTheAttemptsAtAProxy(t *testing.T) {
	proxy := NewMock(t, Reply(502, "text/plain", ""), Reply(407, "text/plain", "secret is wrong"))
	err := clientBehind(t, proxy, "").push()
	Mentions(t, err, "gate.invalid", "407", "TENURE_PROXY", "credentials")
	Equal(t, strings.Contains(err.Error(), "secret"), false)
	Equal(t, len(proxy.Requests), 2)
}
