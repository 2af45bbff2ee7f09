package tenure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// maxMargin is the most time that the work gets to stop before a lease ends.
const maxMargin = 4 * time.Second

// A lease renews one grant, and decides how long the program may rely on it.
// It has no reference to its [Lock], so that a forgotten one can be collected.
type lease struct {
	client       *Client
	name, token  string
	names        []string
	fence        uint64
	isStatic     bool
	mayHaveDelay bool // a lock delay
	renews       bool
	atLeast      time.Duration   // the minimum time, which its release names
	received     time.Duration   // when its grant arrived
	ctx          context.Context // ends with a loss or a release
	cancel       context.CancelCauseFunc
	renewalTurn  chan struct{} // full during a renewal

	mu         sync.Mutex
	ttl        time.Duration // 0 for a static lock
	sent       time.Duration // when the request was sent from which the lease counts
	length     time.Duration
	renewals   uint32 // how many the servers have counted, from any process
	isRenewing bool
	isRevoked  bool
	timer      *time.Timer
}

func newLease(ctx context.Context, c *Client, g *grant, t *terms, sent time.Duration) *lease {
	l := &lease{client: c, name: g.Lock, token: g.Token, fence: g.Fence, sent: sent, length: forever, renewalTurn: make(chan struct{}, 1)}
	for _, part := range g.All {
		l.names = append(l.names, part.Lock)
	}
	if l.names == nil {
		l.names = []string{g.Lock}
	}
	l.isStatic, l.mayHaveDelay = t.isStatic, t.hasLockDelay()
	l.atLeast, l.received = t.atLeast, c.now()
	if !t.isStatic {
		l.ttl, l.length, l.renews = t.ttl, t.ttl, t.renews
	}
	if g.Remaining != nil {
		l.length = min(l.length, transport.FromMillis(*g.Remaining))
	}
	l.ctx, l.cancel = context.WithCancelCause(l.mark(ctx, t))
	return l
}

// end returns when another client may get the lock. The cluster's clock may run
// fast by 0.05 %, and the client's slow by as much.
func (l *lease) end() time.Duration {
	return l.sent + l.length - l.length/1000
}

// lossTime returns when the work must begin to stop.
func (l *lease) lossTime() time.Duration {
	return l.end() - min(max(l.ttl, l.length)/4, maxMargin)
}

func (l *lease) renewalTime() time.Duration {
	return l.sent + l.ttl/3
}

// renewIfOld renews a new grant that needs it before the program gets it. After a
// long wait, even one that is otherwise not renewed does.
func (l *lease) renewIfOld(ctx context.Context, couldWait bool) error {
	due := l.lossTime()
	if l.renews || couldWait {
		due = l.renewalTime()
	}
	if l.ttl == 0 || l.client.now() < due {
		return nil
	}
	return l.renew(ctx, l.client.transport.Patience())
}

// start hands the lease to the program.
func (l *lease) start() (*Lock, error) {
	if l.length < forever {
		l.client.leases.add(l)
		l.tick()
	}
	if err := l.check(); err != nil {
		return nil, err
	}
	lock := &Lock{lease: l, turn: make(chan struct{}, 1), endings: map[verb]*ending{}}
	runtime.AddCleanup(lock, (*lease).warnIfHeld, l)
	return lock, nil
}

// check returns why the program may not rely on the lease, or nil. It reads
// the clock, since a timer may be overdue.
func (l *lease) check() error {
	l.mu.Lock()
	isDue, isRevoked := l.client.now() >= l.lossTime(), l.isRevoked
	l.mu.Unlock()
	switch {
	case l.ctx.Err() != nil:
	case l.isLeftByClose():
		l.lose(ErrClosed)
	case isDue && isRevoked:
		l.lose(errors.New("an operator revoked it"))
	case isDue && l.renews:
		l.lose(errors.New("it was not renewed in time"))
	case isDue:
		l.lose(errors.New("its time is over"))
	}
	return context.Cause(l.ctx)
}

// isLeftByClose reports whether the client has left the lease to run out, or to
// be adopted. A static lock needs no client.
func (l *lease) isLeftByClose() bool {
	return !l.isStatic && l.client.transport.IsShut()
}

// tick does what is due, and sets the timer for what is next.
func (l *lease) tick() {
	l.check()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil || l.length == forever {
		return
	}
	now, next := l.client.now(), l.lossTime()
	if l.renews && !l.isRenewing {
		if now < l.renewalTime() {
			next = min(next, l.renewalTime())
		} else {
			l.isRenewing = true
			go l.keepAlive()
		}
	}
	if l.timer == nil {
		l.timer = time.AfterFunc(next-now, l.tick)
	} else {
		l.timer.Reset(next - now)
	}
}

// keepAlive repeats one renewal until it is answered or the lock is lost.
func (l *lease) keepAlive() {
	if err := l.renew(l.ctx, forever); err != nil {
		l.lose(fmt.Errorf("its renewal failed: %w", err))
	}
	l.mu.Lock()
	l.isRenewing = false
	l.mu.Unlock()
	l.tick()
}

// A renewal is the answer to a request that renews a lease.
type renewal struct {
	TTL     int64  `json:"ttl_ms"`
	Revoked *int64 `json:"revoked_ms"`
	Renewal uint32
}

// length returns how long the lease lasts at least.
func (r renewal) length() time.Duration {
	if r.Revoked != nil {
		return transport.FromMillis(min(r.TTL, *r.Revoked))
	}
	return transport.FromMillis(r.TTL)
}

func (l *lease) renew(ctx context.Context, patience time.Duration) error {
	return l.renewFor(ctx, 0, patience)
}

// renewFor sends one renewal, with a new ttl unless that is 0. Only one runs at a
// time, and only it changes the ttl.
func (l *lease) renewFor(ctx context.Context, ttl, patience time.Duration) error {
	select {
	case l.renewalTurn <- struct{}{}:
		defer func() { <-l.renewalTurn }()
	case <-ctx.Done():
		return transport.ContextError(ctx)
	}
	var renewed renewal
	r := l.request("PATCH", "")
	if ttl != 0 && !l.isStatic {
		ttl = max(ttl, l.atLeast)
		r.Body = map[string]any{"ttl": transport.Millis(ttl), "follows": l.renewals}
		l.shorten(ttl)
		l.tick()
	}
	r.IsRenewal, r.Patience, r.Timeout = true, patience, l.ttl/6
	a, err := l.client.send(ctx, r, &renewed)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// A revocation caps the answer's ttl, and the margin must not shrink with that.
	if renewed.Revoked == nil || l.ttl == 0 {
		l.ttl = transport.FromMillis(renewed.TTL)
	}
	l.renewals = renewed.Renewal
	l.sent, l.length = a.Sent, renewed.length()
	l.isRevoked = l.isRevoked || renewed.Revoked != nil
	return nil
}

// shorten applies a ttl before it is sent, because the answer may be lost.
func (l *lease) shorten(ttl time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.client.now(); now+ttl < l.sent+l.length {
		l.sent, l.length, l.ttl = now, ttl, ttl
	}
}

// request returns a request with the lock token.
func (l *lease) request(method, suffix string) *transport.Request {
	return &transport.Request{Method: method, Path: lockPath(l.name, suffix), Token: l.token}
}

// stop ends the context and the renewals, and reports whether it was the first
// to do so.
func (l *lease) stop(cause error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return false
	}
	l.cancel(cause)
	if l.timer != nil {
		l.timer.Stop()
	}
	l.client.leases.remove(l)
	return true
}

// lose warns, unless the program has asked for a lock that runs out.
func (l *lease) lose(reason error) {
	if l.stop(l.lost(reason)) && l.renews {
		l.client.transport.LogAside(l.ctx, slog.LevelWarn, "tenure: lock lost", "lock", l.name, "fence", l.fence, "reason", reason)
	}
}

func (l *lease) lost(reason error) error { return lossOf(l.name, reason) }

// warnIfHeld reports a lock that the program cannot release any more. Its
// renewals go on: Go collects a variable after its last use, so the work under
// the lock may still be running.
func (l *lease) warnIfHeld() {
	if l.renews && l.ctx.Err() == nil {
		l.client.transport.LogAside(l.ctx, slog.LevelWarn, "tenure: the program dropped a lock without releasing it, so it is held until the client is closed",
			"lock", l.name, "fence", l.fence)
	}
}

// leases are those of a client that have not ended. Their timers stand still
// while the machine is suspended, so one more timer wakes them every second.
type leases struct {
	mu        sync.Mutex
	set       map[*lease]bool
	isTicking bool
}

func (ls *leases) add(l *lease) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.set == nil {
		ls.set = map[*lease]bool{}
	}
	ls.set[l] = true
	if !ls.isTicking {
		ls.isTicking = true
		time.AfterFunc(time.Second, ls.tick)
	}
}

func (ls *leases) remove(l *lease) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.set, l)
}

func (ls *leases) all() []*lease {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Collect(maps.Keys(ls.set))
}

func (ls *leases) tick() {
	for _, l := range ls.all() {
		l.tick()
		l.client.transport.KeepMembersCurrent()
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.isTicking = len(ls.set) > 0; ls.isTicking {
		time.AfterFunc(time.Second, ls.tick)
	}
}
