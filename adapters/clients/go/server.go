package tenure

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
)

// A server is one of the addresses that the client knows.
type server struct {
	address
	first, second *pool                // for the port, and for the fallback if there is one
	known         atomic.Pointer[pool] // the one at which Tenure has answered
	answered      atomic.Int64         // the time of the last sign of health

	mu    sync.Mutex
	probe *probe // the check that is running
}

func newServer(a address, config *tls.Config) *server {
	if a.scheme == "https" {
		config = config.Clone()
		config.ServerName = a.host
	} else {
		config = nil
	}
	s := &server{address: a, first: &pool{hostPort: a.hostPort(a.port), tls: config}}
	if a.fallback != 0 {
		s.second = &pool{hostPort: a.hostPort(a.fallback), tls: config}
	}
	return s
}

func (s *server) String() string {
	p := s.known.Load()
	if p == nil {
		p = s.first
	}
	return s.scheme + "://" + p.hostPort
}

// roundTrip sends a request to the HTTP port, which it finds if necessary.
func (s *server) roundTrip(ctx context.Context, e exchange) (*response, error) {
	if p := s.known.Load(); p != nil {
		return s.roundTripAt(ctx, p, e)
	}
	res, err := s.roundTripAt(ctx, s.first, e)
	isGuess := s.fallback > s.port // the user has not named the first port
	if s.second == nil || err != errNotHTTP && !(isGuess && isRefused(err)) {
		return res, err
	}
	res, second := s.roundTripAt(ctx, s.second, e)
	if second == errNotHTTP || isRefused(second) {
		return nil, err
	}
	return res, second
}

func (s *server) roundTripAt(ctx context.Context, p *pool, e exchange) (*response, error) {
	req, err := http.NewRequest(e.method, s.scheme+"://"+p.hostPort+s.prefix+e.path, bytes.NewReader(e.body))
	if err != nil {
		return nil, invalidRequest{err}
	}
	maps.Copy(req.Header, e.header)
	res, err := p.roundTrip(ctx, req, e)
	if err == nil && res.header.Get("Lock-Index") != "" {
		s.known.Store(p)
	}
	return res, err
}

func (s *server) close() {
	s.first.close()
	if s.second != nil {
		s.second.close()
	}
}

// An invalidRequest cannot be written as HTTP.
type invalidRequest struct{ error }

func isRefused(err error) bool {
	const refusedOnWindows = syscall.Errno(10061)
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, refusedOnWindows)
}
