package tenure

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
)

const maxBody = 64 << 20

// A server is one of the addresses that the client knows.
type server struct {
	address
	pool      *http.Transport
	unpooled  *http.Transport // opens a connection for each request
	httpPort  atomic.Int64    // the port at which Tenure has answered, or 0
	answered  atomic.Int64    // the time of the last sign of health
	hasFailed atomic.Bool     // a connection broke or timed out, and none has answered since
	isClosed  atomic.Bool
	group     string // if it comes from a hint: the group that it must be in

	mu    sync.Mutex
	probe *probe // the check that is running
}

// An exchange is one HTTP request.
type exchange struct {
	method, path string
	header       http.Header
	body         []byte
	needsNewConn bool
	onSend       func() // if not nil, called just before the request is written
}

// A response is a whole HTTP response.
type response struct {
	status int
	header http.Header
	body   []byte
}

func newServer(a address, config func() *tls.Config) *server {
	s := &server{address: a, pool: newPool(config), unpooled: newPool(config)}
	s.unpooled.DisableKeepAlives = true
	return s
}

// isLearned reports whether it comes from a hint, and not from the configuration.
func (s *server) isLearned() bool { return s.group != "" }

func (s *server) String() string {
	return s.scheme + "://" + s.hostPort(cmp.Or(int(s.httpPort.Load()), s.port))
}

// roundTrip sends a request to the HTTP port, which it finds if necessary.
func (s *server) roundTrip(ctx context.Context, e exchange) (*response, error) {
	if port := s.httpPort.Load(); port != 0 {
		return s.roundTripAt(ctx, int(port), e)
	}
	res, err := s.roundTripAt(ctx, s.port, e)
	isGuess := s.fallback > s.port // the user has not named the first port
	if s.fallback == 0 || !errors.Is(err, errNotHTTP) && !(isGuess && isRefused(err)) {
		return res, err
	}
	res, second := s.roundTripAt(ctx, s.fallback, e)
	if errors.Is(second, errNotHTTP) || isRefused(second) {
		return nil, err
	}
	return res, second
}

// roundTripAt follows no redirect. If ctx ends, it closes the connection.
func (s *server) roundTripAt(ctx context.Context, port int, e exchange) (_ *response, err error) {
	if e.onSend != nil {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { e.onSend() }})
	}
	if s.isLearned() {
		var cancel context.CancelFunc
		ctx, cancel = withoutRepetition(ctx)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, e.method, s.scheme+"://"+s.hostPort(port)+s.prefix+e.path, bytes.NewReader(e.body))
	if err != nil {
		return nil, invalidRequest{err}
	}
	req.Header = e.header
	// What broke one connection has probably broken the idle ones too. Closing them
	// earlier would also close a connection that is only slow, after its answer.
	if s.hasFailed.Swap(false) {
		s.pool.CloseIdleConnections()
	}
	defer func() {
		if err == nil || ctx.Err() != context.Canceled || context.Cause(ctx) == errBroken {
			s.hasFailed.Store(err != nil)
		}
		if s.isClosed.Load() {
			s.pool.CloseIdleConnections()
		}
	}()
	pool := s.pool
	if e.needsNewConn {
		pool = s.unpooled
	}
	res, err := pool.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxBody))
	if err != nil {
		return nil, err
	}
	if res.Header.Get("Lock-Index") != "" {
		s.httpPort.Store(int64(port))
	}
	return &response{res.StatusCode, res.Header, body}, nil
}

// close closes the idle connections, and from now on each one after its use.
func (s *server) close() {
	s.isClosed.Store(true)
	s.pool.CloseIdleConnections()
}

// An invalidRequest cannot be written as HTTP.
type invalidRequest struct{ error }

func isRefused(err error) bool {
	const refusedOnWindows = syscall.Errno(10061)
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, refusedOnWindows)
}
