package transport

import (
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"
)

const (
	// Each waiting claim returns its connection between two requests, and all may do so at once.
	maxIdle     = math.MaxInt
	maxIdleTime = 50 * time.Second // a server closes a connection after 60 s
)

var (
	errNotHTTP = errors.New("its answer is not HTTP: check the port")
	errBroken  = errors.New("the connection was closed")
)

var plainDialer = &net.Dialer{Timeout: maxTimeout} // a dial outlives its request

// newPool returns a pool of HTTP/1.1 connections.
//
// It repeats a read or a request with a key if a reused connection breaks. That
// is safe: the copy has the same Idempotency-Key and Sent-After.
func newPool(s *server, authority string) *http.Transport {
	dial := func(ctx context.Context, _, hostPort string) (net.Conn, error) {
		s.dials.Add(1)
		defer s.dials.Add(-1)
		_, port, _ := net.SplitHostPort(hostPort) // the pool has written it
		return expectHTTP(s.dial(ctx, port, authority))
	}
	return &http.Transport{
		DialContext:         dial,
		DialTLSContext:      dial,
		MaxIdleConnsPerHost: maxIdle,
		IdleConnTimeout:     maxIdleTime,
		DisableCompression:  true,
	}
}

func (s *server) dial(ctx context.Context, port, authority string) (net.Conn, error) {
	if s.host.Scheme == "http" {
		return s.connect(ctx, port)
	}
	return s.host.t.trust.dial(ctx, s, port, authority)
}

// withoutRepetition returns a context that ends before a pool repeats its request
// on another connection. Another server may have the address by then.
func withoutRepetition(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	isRepeated := false
	trace := &httptrace.ClientTrace{GetConn: func(string) {
		if isRepeated {
			cancel(errBroken)
		}
		isRepeated = true
	}}
	return httptrace.WithClientTrace(ctx, trace), func() { cancel(nil) }
}

// An httpConn fails if its first byte cannot begin a response. A server's native
// port sends no whole line, for which [http.Transport] would wait.
type httpConn struct {
	net.Conn
	isChecked bool
}

func expectHTTP(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: c}, nil
}

func (c *httpConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.isChecked {
		if p[0] != 'H' {
			return 0, errNotHTTP
		}
		c.isChecked = true
	}
	return n, err
}
