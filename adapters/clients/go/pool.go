package tenure

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	maxIdle     = 32
	maxIdleTime = 50 * time.Second // a server closes a connection after 60 s
	maxBody     = 64 << 20
)

var errNotHTTP = errors.New("its answer is not HTTP: check the port")

// A pool has the HTTP/1.1 connections to one port.
//
// It stands in for [http.Transport], which repeats requests on its own, cannot
// be asked for a new connection, and waits without end for a line from a
// server's native port. The pool uses no proxy and follows no redirect.
type pool struct {
	hostPort string
	tls      *tls.Config // nil without TLS

	mu       sync.Mutex
	idle     []*conn
	isClosed bool
}

type conn struct {
	net.Conn
	socket net.Conn // closing it, unlike closing TLS, never blocks
	reader *bufio.Reader
	expiry *time.Timer
}

// An exchange is one HTTP request.
type exchange struct {
	method, path string
	header       http.Header
	body         []byte
	needsNewConn bool
	onSent       func() // if not nil, called after the request has been written
}

// A response is a whole HTTP response.
type response struct {
	status int
	header http.Header
	body   []byte
}

// roundTrip sends a request once. If ctx ends first, it closes the connection.
func (p *pool) roundTrip(ctx context.Context, req *http.Request, e exchange) (*response, error) {
	c, err := p.get(ctx, e.needsNewConn)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.socket.Close() })
	res, isReusable, err := c.roundTrip(req, e.onSent)
	if stop() && isReusable {
		p.put(c)
	} else {
		c.socket.Close()
	}
	if err != nil && ctx.Err() != context.Canceled {
		p.closeIdle() // what broke this connection has probably broken those too
	}
	return res, err
}

func (c *conn) roundTrip(req *http.Request, onSent func()) (_ *response, isReusable bool, _ error) {
	writeErr := req.Write(c) // a server may answer before it has read everything
	if onSent != nil {
		onSent()
	}
	if first, err := c.reader.Peek(1); err != nil {
		return nil, false, err
	} else if first[0] != 'H' {
		return nil, false, errNotHTTP
	}
	res, err := http.ReadResponse(c.reader, req)
	if err != nil {
		return nil, false, err
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxBody))
	if err != nil {
		return nil, false, err
	}
	isReusable = writeErr == nil && !res.Close && res.StatusCode >= 200 && c.reader.Buffered() == 0
	return &response{res.StatusCode, res.Header, body}, isReusable, nil
}

func (p *pool) get(ctx context.Context, needsNew bool) (*conn, error) {
	if !needsNew {
		if c := p.takeIdle(); c != nil {
			return c, nil
		}
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", p.hostPort)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: socket, socket: socket}
	if p.tls != nil {
		secure := tls.Client(socket, p.tls)
		if err := secure.HandshakeContext(ctx); err != nil {
			socket.Close()
			return nil, err
		}
		c.Conn = secure
	}
	c.reader = bufio.NewReader(c.Conn)
	return c, nil
}

func (p *pool) takeIdle() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	c := p.idle[last]
	p.idle = slices.Delete(p.idle, last, last+1)
	c.expiry.Stop()
	return c
}

func (p *pool) put(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed || len(p.idle) == maxIdle {
		c.socket.Close()
		return
	}
	p.idle = append(p.idle, c)
	c.expiry = time.AfterFunc(maxIdleTime, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if at := slices.Index(p.idle, c); at >= 0 {
			p.idle = slices.Delete(p.idle, at, at+1)
			c.socket.Close()
		}
	})
}

func (p *pool) closeIdle() {
	for c := p.takeIdle(); c != nil; c = p.takeIdle() {
		c.socket.Close()
	}
}

// close closes the idle connections, and from now on each one after its use.
func (p *pool) close() {
	p.mu.Lock()
	p.isClosed = true
	p.mu.Unlock()
	p.closeIdle()
}
