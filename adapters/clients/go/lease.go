package tenure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"
)

// maxMargin is the most time that the work gets to stop before a lease ends.
const maxMargin = 4 * time.Second

// A lease renews one grant, and decides how long the program may rely on it.
// It has no reference to its [Lock], so that a forgotten one can be collected.
type lease struct {
	client       *Client
	name, token  string
	fence        uint64
	isStatic     bool
	isExclusive  bool
	permits      int  // of a semaphore
	mayHaveDelay bool // a lock delay
	renews       bool
	ctx          context.Context // ends with a loss or a release
	cancel       context.CancelCauseFunc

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
	l := &lease{client: c, name: g.Lock, token: g.Token, fence: g.Fence, permits: t.permits, sent: sent, length: forever}
	l.isStatic, l.isExclusive, l.mayHaveDelay = t.isStatic, t.isExclusive, t.lockDelay > 0
	if !t.isStatic {
		l.ttl, l.length, l.renews = t.ttl, t.ttl, t.renews
	}
	if g.Remaining != nil {
		l.length = min(l.length, fromMillis(*g.Remaining))
	}
	l.ctx, l.cancel = context.WithCancelCause(l.mark(ctx, t.names))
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

// isOld reports whether a new grant needs a renewal before the program gets
// it. After a long wait, even one that is otherwise not renewed does.
func (l *lease) isOld(couldWait bool) bool {
	if l.ttl == 0 {
		return false
	}
	if l.renews || couldWait {
		return l.client.now() >= l.renewalTime()
	}
	return l.client.now() >= l.lossTime()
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
	return !l.isStatic && l.client.life.Err() != nil
}

// tick does what is due, and sets the timer for what is next.
func (l *lease) tick() {
	l.check()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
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

// renew sends one renewal. Only one runs at a time, and only it changes the ttl.
func (l *lease) renew(ctx context.Context, patience time.Duration) error {
	var renewed struct {
		TTL     int64  `json:"ttl_ms"`
		Revoked *int64 `json:"revoked_ms"`
		Renewal uint32
	}
	r := l.request("PATCH", "")
	r.isRenewal, r.patience, r.timeout = true, patience, l.ttl/6
	a, err := l.client.send(ctx, r, &renewed)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ttl, l.renewals = fromMillis(renewed.TTL), renewed.Renewal
	l.sent, l.length = a.sent, l.ttl
	if renewed.Revoked != nil {
		l.isRevoked, l.length = true, min(l.ttl, fromMillis(*renewed.Revoked))
	}
	return nil
}

// request returns a request with the lock token.
func (l *lease) request(method, suffix string) *request {
	return &request{method: method, path: l.client.lockPath(l.name) + suffix, token: l.token}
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

func (l *lease) lose(reason error) {
	if l.stop(l.lost(reason)) {
		l.client.logAside(l.ctx, slog.LevelWarn, "tenure: lock lost", "lock", l.name, "fence", l.fence, "reason", reason)
	}
}

func (l *lease) lost(reason error) error {
	return fmt.Errorf("%w: %s: %w", ErrLost, l.name, reason)
}

// warnIfHeld reports a lock that the program cannot release any more. Its
// renewals go on: Go collects a variable after its last use, so the work under
// the lock may still be running.
func (l *lease) warnIfHeld() {
	if l.renews && l.ctx.Err() == nil {
		l.client.logAside(l.ctx, slog.LevelWarn, "tenure: the program dropped a lock without releasing it, so it is held until the client is closed",
			"lock", l.name, "fence", l.fence)
	}
}
