package tenure

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// A Lock is held by this program. It is safe for concurrent use.
//
// The client renews it until it is released or the client is closed. If the
// garbage collector finds a Lock that was not released, the client logs a warning.
type Lock struct {
	lease      *lease
	attachment *transport.Attachment // or nil

	turn    chan struct{}    // full while a call ends the lock
	endings map[verb]*ending // the calls so far; guarded by turn
}

// Name returns the name of the lock. Of several locks it is the one that sorts
// first, or after [Client.LockAny] the one that was granted.
func (l *Lock) Name() string { return l.lease.name }

// Names returns the names of all its locks. [Client.Adopt] learns only one.
func (l *Lock) Names() []string { return slices.Clone(l.lease.names) }

// Fence returns the fencing token, which is greater than all earlier ones.
// Send it with each write, so that your storage can refuse a former holder.
func (l *Lock) Fence() uint64 { return l.lease.fence }

// Token returns the secret that renews and releases the lock.
// See [Client.AdoptExclusive].
func (l *Lock) Token() string { return l.lease.token }

// Context returns a context that ends when the lock is released, or shortly
// before another client can have it: by a quarter of the ttl, at most 4 seconds.
// Its [context.Cause] is then that of [Lock.Err].
//
// Its methods Err and Done read the clock, so they are correct even just after
// the process was paused or the machine suspended. A context that is derived
// from it follows within a second.
func (l *Lock) Context() context.Context { return lockContext{l.lease.ctx, l} }

// Err returns nil while the program may rely on the lock. After that it
// returns an error that matches [ErrLost] or [ErrReleased]. A loss is final.
func (l *Lock) Err() error { return l.lease.check() }

// Revoked reports whether an operator wants the lock back. The context ends
// before the operator's deadline.
func (l *Lock) Revoked() bool {
	l.lease.mu.Lock()
	defer l.lease.mu.Unlock()
	return l.lease.isRevoked
}

// Renew restarts the lease with a new ttl, which later renewals keep, or with its
// own if ttl is 0. The ttl is raised to [AtLeast]. With [NoRenew], call it after
// each step of the work, so that a job that hangs loses its lock.
//
// It fails with [Lock.Err] if the lock has ended. After another error, the lease
// ends at the earlier of its old and its new time.
func (l *Lock) Renew(ctx context.Context, ttl time.Duration) error {
	if err := checkTTL(ttl); ttl != 0 && err != nil {
		return err
	}
	if err := l.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.lease.ctx, cancel)()
	err := l.lease.renewFor(ctx, min(ttl, forever), l.lease.client.transport.Patience())
	if hasCode(err, "not-held") {
		l.lease.lose(err)
	}
	l.lease.tick()
	return cmp.Or(l.Err(), err)
}

// Release ends the context and the renewals, and frees the lock. Call it when
// the work has stopped.
//
// It fails with [ErrLost] if the lock was lost before, and then returns within
// about a second. After [ErrUnavailable] it can be called again; otherwise the
// lock ends with its ttl.
//
// The context limits only how long Release waits, and not below a second: the
// request goes on in the background, and [Client.Close] waits for it. So it can be
// deferred with any context.
func (l *Lock) Release(ctx context.Context) error {
	return l.end(ctx, release, nil, release)
}

// A lockContext keeps its lock reachable, and looks at the clock when asked.
type lockContext struct {
	context.Context
	lock *Lock
}

func (c lockContext) Done() <-chan struct{} {
	c.lock.lease.check()
	return c.Context.Done()
}

func (c lockContext) Err() error {
	c.lock.lease.check()
	return c.Context.Err()
}
