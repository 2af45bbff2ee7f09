package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

const maxBody = 64 << 20

// A server is one IP address of a host, or of its proxy.
type server struct {
	host        *host
	ip          string       // or "" if the host's name is not resolved yet
	httpPort    atomic.Int64 // the port at which Tenure has answered, or 0
	silentSince atomic.Int64 // the first cancellation of a call since its last answer, or 0
	dials       atomic.Int64 // under way
	isSuspect   atomic.Bool  // an attempt has failed since the idle connections were closed
	isUnproven  atomic.Bool  // it was chosen as the quickest, and has served nothing since

	mu        sync.Mutex
	pool      *http.Transport
	authority string // of the API key for which the pool's connections were checked
	isClosed  bool
}

// An exchange is one HTTP request.
type exchange struct {
	method, path string
	header       http.Header
	body         []byte
	withKey      bool          // the API key
	isOlderForm  bool          // for a server before version 0.4
	keepsTurn    bool          // until its answer
	askAgain     time.Duration // of a waiting claim
	onSend       func()        // if not nil, called just before the request is written
}

// A response is a whole HTTP response.
type response struct {
	port   int
	status int
	header http.Header
	body   []byte
	key    settings.Key // the client's API key when the request was sent
}

// isLearned reports whether it comes from an answer, and not from the settings.
func (s *server) isLearned() bool { return s.host.list != nil }

func (s *server) String() string {
	text := s.host.Scheme + "://" + s.host.HostPort(cmp.Or(int(s.httpPort.Load()), s.host.Port))
	if s.host.proxy != nil {
		text += " through the proxy " + s.host.proxy.String()
	}
	if s.ip != "" && s.ip != s.host.dialed {
		text += " at " + s.ip
	}
	return text
}

// mayGetKey reports whether the server may get the API key. With TLS, that is
// for the handshake to decide.
func (s *server) mayGetKey() bool {
	return s.host.Scheme == "https" || !s.host.IsUnlisted
}

// roundTripWithin fails with errTimeout after a time, or if ctx ends.
func (s *server) roundTripWithin(ctx context.Context, timeout time.Duration, e exchange) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := s.roundTrip(ctx, e)
	if err != nil && ctx.Err() != nil {
		return nil, errTimeout
	}
	return res, err
}

// roundTrip sends a request to the HTTP port, which it finds if necessary.
func (s *server) roundTrip(ctx context.Context, e exchange) (*response, error) {
	if port := s.httpPort.Load(); port != 0 {
		return s.roundTripAt(ctx, int(port), e)
	}
	if s.host.MayBeIngress && s.host.proxy == nil && s.isOnlyFallbackOpen(ctx) {
		return s.roundTripAt(ctx, s.host.Fallback, e)
	}
	res, err := s.roundTripAt(ctx, s.host.Port, e)
	isGuess := s.host.Fallback > s.host.Port // the user has not named the first port
	if s.host.Fallback == 0 || !errors.Is(err, errNotHTTP) && !(isGuess && (isRefused(err) || isProxyRefusal(err))) {
		return res, err
	}
	res, second := s.roundTripAt(ctx, s.host.Fallback, e)
	if errors.Is(second, errNotHTTP) || isRefused(second) {
		return nil, err
	}
	return res, second
}

// roundTripAt follows no redirect. If ctx ends, it closes the connection.
func (s *server) roundTripAt(ctx context.Context, port int, e exchange) (res *response, err error) {
	if e.onSend != nil {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { e.onSend() }})
	}
	if s.isLearned() {
		var cancel context.CancelFunc
		ctx, cancel = withoutRepetition(ctx)
		defer cancel()
	}
	key := s.host.t.apiKey()
	req, err := s.newRequest(ctx, port, e, key)
	if err != nil {
		return nil, err
	}
	pool := s.poolFor(key.Authority())
	defer s.closeIfDone(pool)
	if res, err = readAll(pool.RoundTrip(req)); err == nil {
		res.key, res.port = key, port
	}
	switch {
	case err == nil && res.status < 500:
		s.silentSince.Store(0)
	case err == nil || ctx.Err() == nil || context.Cause(ctx) == errBroken:
		s.suspect()
	}
	if err == nil && res.header.Get("Lock-Index") != "" {
		s.httpPort.Store(int64(port))
	}
	return res, err
}

func (s *server) newRequest(ctx context.Context, port int, e exchange, key settings.Key) (*http.Request, error) {
	h := s.host
	req, err := http.NewRequestWithContext(ctx, e.method, h.Scheme+"://"+h.HostPort(port)+h.Prefix+e.path, bytes.NewReader(e.body))
	if err != nil {
		return nil, invalidRequest{err}
	}
	maps.Copy(req.Header, e.header)
	if s.isLearned() && e.withKey {
		req.Header.Set("Tenure-Group", h.group)
	}
	if e.withKey && key != "" && s.mayGetKey() {
		req.Header.Set("Authorization", "Bearer "+string(key))
	}
	return req, nil
}

func readAll(res *http.Response, err error) (*response, error) {
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxBody))
	if err != nil {
		return nil, err
	}
	return &response{status: res.StatusCode, header: res.Header, body: body}, nil
}

// suspect gives the next request a new connection. What broke one connection has
// probably broken the idle ones too, and a balancer chooses a server only for a
// new one. Closing them now would also close one that is only slow, after its answer.
func (s *server) suspect() {
	s.isSuspect.Store(true)
}

// poolFor returns connections that were checked for a key with this authority.
func (s *server) poolFor(authority string) *http.Transport {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isSuspect := s.isSuspect.Swap(false); s.pool != nil && (isSuspect || authority != s.authority) {
		s.pool.CloseIdleConnections()
	}
	if s.pool == nil || authority != s.authority {
		s.pool, s.authority = newPool(s, authority), authority
	}
	return s.pool
}

func (s *server) closeIfDone(pool *http.Transport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		pool.CloseIdleConnections()
	}
}

// close closes the idle connections, and from now on each one after its use.
func (s *server) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed = true; s.pool != nil {
		s.pool.CloseIdleConnections()
	}
}
