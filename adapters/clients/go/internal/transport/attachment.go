package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxAttachPause = 10 * time.Second
	plainLease     = "tenure: ReleaseOnExit has no effect, so the lock is a plain lease: " +
		"connect to the zone's servers without a proxy or NAT, and upgrade them if they are older than this library"
)

var (
	errForwardProxy = errors.New("a forward proxy applies to its address")
	attachKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}
)

// An Attachment keeps a request open at one server after another. That server ends
// the grant if the connection is closed, which only the end of the process may do.
type Attachment struct {
	t           *Transport
	path, token string
	atLeast     time.Duration
	endWait     func() // of the caller of Attach
	isOpen      atomic.Bool

	lastUsed *server          // or nil if none has accepted the request yet
	refusers map[*server]bool // those that would refuse it again
}

// Attach keeps a grant attached until ctx ends or the client is closed. The channel
// is closed when a server has accepted the request, or each has been tried.
func (t *Transport) Attach(ctx context.Context, path, token string, atLeast time.Duration) (*Attachment, <-chan struct{}) {
	tried := make(chan struct{})
	a := &Attachment{t: t, path: path, token: token, atLeast: atLeast, refusers: map[*server]bool{}}
	a.endWait = sync.OnceFunc(func() { close(tried) })
	endTask := t.Begin("the end of an attachment") // an exit just after Close must not free the lock
	go func() {
		defer endTask()
		defer a.endWait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(t.life, cancel)()
		a.run(ctx)
	}()
	return a, tried
}

// IsOpen reports whether a server has accepted the request, and has not ended it.
func (a *Attachment) IsOpen() bool { return a.isOpen.Load() }

func (a *Attachment) run(ctx context.Context) {
	for pause := firstPause; ; pause = min(2*pause, maxAttachPause) {
		began := a.t.Now()
		var refusal error
		for _, s := range a.candidates() {
			err := a.holdAt(ctx, s)
			if ctx.Err() != nil || hasCode(err, "not-held") {
				return
			}
			if err == nil {
				if a.t.Now()-began > maxAttachPause {
					pause = firstPause
				}
				a.lastUsed, refusal = s, nil
				clear(a.refusers) // the zone may have moved, or they may have been upgraded
				break
			}
			a.t.LogAside(ctx, slog.LevelDebug, "tenure: attaching failed", "server", s.String(), "error", err)
			if s.host.refresh(); refusesAttachments(err) {
				a.refusers[s], refusal = true, err
			}
		}
		// Servers that have never worked may stay out of reach, as behind a balancer.
		isHopeless := len(a.candidates()) == 0
		if refusal != nil && (isHopeless || a.lastUsed == nil) && a.t.IsNewWarning(plainLease) {
			a.t.options.Log.WarnContext(ctx, plainLease, "cause", refusal)
		}
		if isHopeless {
			return
		}
		a.endWait()
		Sleep(ctx, pause/2+rand.N(pause/2))
	}
}

// candidates begins with the server in use, or after the one that has ended the
// request: a drained one would accept it, and end it again.
func (a *Attachment) candidates() (servers []*server) {
	t := a.t
	inUse := []*server{t.owner.server(), t.members.server()}
	for _, s := range slices.Concat(inUse, t.configured(), t.owner.servers(), t.members.servers()) {
		if s != nil && !a.refusers[s] && !slices.Contains(servers, s) {
			servers = append(servers, s)
		}
	}
	next := slices.Index(servers, a.lastUsed) + 1
	return slices.Concat(servers[next:], servers[:next])
}

func refusesAttachments(err error) bool {
	foreign, _ := err.(foreignAnswer)
	status := foreign.status
	if refusal, ok := err.(*Refusal); ok {
		status = refusal.Status
	}
	return err == errForwardProxy || slices.Contains([]int{400, 403, 404, 405}, status)
}

// holdAt returns nil when a request that the server had accepted has ended.
func (a *Attachment) holdAt(ctx context.Context, s *server) error {
	if s.host.proxy != nil {
		return errForwardProxy
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(max(FirstTimeout, 8*a.t.Latency()), cancel)
	defer timeout.Stop()
	s, port, err := s.locate(ctx)
	if err != nil {
		return err
	}
	key := a.t.apiKey()
	conn, err := s.dial(ctx, strconv.Itoa(port), key.Authority())
	if err != nil {
		return err
	}
	socket := socketOf(conn)
	defer reset(socket)
	context.AfterFunc(ctx, func() { reset(socket) })
	_ = socket.SetKeepAliveConfig(attachKeepAlive) // where it fails, the dialer's slower probes remain

	c := newCall(ctx, a.t, a.request(socket))
	e := exchange{path: a.t.zone.root() + a.path}
	if err := c.complete(ctx, &e, 0); err != nil {
		return err
	}
	req, err := s.newRequest(ctx, port, e, key)
	if err != nil {
		return err
	}
	rest, err := c.openStream(s, conn, req)
	if err != nil {
		return err
	}
	timeout.Stop()
	a.isOpen.Store(true)
	defer a.isOpen.Store(false)
	a.endWait()
	// With unread data, the end of the process would reset the connection.
	_, _ = io.Copy(io.Discard, rest)
	return nil
}

func (a *Attachment) request(socket *net.TCPConn) *Request {
	local := *socket.LocalAddr().(*net.TCPAddr)
	local.Zone = "" // the server cannot parse an interface's name
	body := map[string]string{"client_address": local.String()}
	if a.atLeast > 0 {
		body["at_least"] = Millis(a.atLeast)
	}
	return &Request{Method: "POST", Token: a.token, Body: body}
}

// locate returns the server with its IP address, and its HTTP port. A learned one
// must name its group before it gets the API key.
func (s *server) locate(ctx context.Context) (*server, int, error) {
	if s.ip == "" {
		if err := s.host.awaitLookup(ctx, checkTimeout); err != nil {
			return nil, 0, err
		}
		s = s.host.servers()[0]
	}
	if port := s.httpPort.Load(); port != 0 && !s.isLearned() {
		return s, int(port), nil
	}
	res, err := s.roundTrip(ctx, exchange{method: "GET", path: "/readyz"})
	if err != nil {
		return nil, 0, err
	}
	if s.isLearned() && !s.isReadyMember(res) {
		return nil, 0, errOtherGroup
	}
	return s, res.port, nil
}

// openStream checks the first document of the response, and returns the rest. It does
// without [http.Transport], which closes a connection when it sees fit.
func (c *call) openStream(s *server, conn net.Conn, req *http.Request) (io.Reader, error) {
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxBody)), req)
	if err != nil {
		return nil, err
	}
	var first json.RawMessage
	_ = json.NewDecoder(res.Body).Decode(&first) // without it, the answer counts as foreign
	head := &response{status: res.StatusCode, header: res.Header, body: first}
	c.t.followOwner(s, head)
	_, err = c.read(req.Context(), s, head, c.created)
	return res.Body, err
}

func socketOf(conn net.Conn) *net.TCPConn {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	return conn.(*net.TCPConn)
}

// reset ends a connection without a FIN or a close_notify, which would end the grant.
// With an earlier SetLinger, the end of the process would send none either.
func reset(socket *net.TCPConn) {
	_ = socket.SetLinger(0) // it fails only if the connection has ended
	socket.Close()
}
