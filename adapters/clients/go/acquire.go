package tenure

import (
	"context"
	"errors"
	"maps"
	"slices"
)

// Lock waits for a lock, and renews it until it is released or lost.
//
// The context governs only the wait: if it ends, the claim leaves the queue.
// The lock outlives the context, but [Lock.Context] has its values.
func (c *Client) Lock(ctx context.Context, name string, options ...Option) (*Lock, error) {
	return c.LockAll(ctx, []string{name}, options...)
}

// TryLock is like [Client.Lock], but does not wait, unless it has a [Wait].
// If it does not get the lock, ok is false and err is nil.
func (c *Client) TryLock(ctx context.Context, name string, options ...Option) (lock *Lock, ok bool, err error) {
	lock, err = c.Lock(ctx, name, append([]Option{Wait(0)}, options...)...)
	if refusal, ok := err.(*Error); ok && refusal.Is(ErrNotAcquired) {
		return nil, false, nil
	}
	return lock, err == nil, err
}

// LockAll takes up to 64 locks in one claim: all of them or none. Such claims
// never deadlock each other. The locks have one fencing token, and end together.
func (c *Client) LockAll(ctx context.Context, names []string, options ...Option) (*Lock, error) {
	return c.lockNames(ctx, names, options)
}

// LockAny takes one of up to 64 locks: the first free one in the order of their
// names. [Lock.Name] tells which.
func (c *Client) LockAny(ctx context.Context, names []string, options ...Option) (*Lock, error) {
	return c.lockNames(ctx, names, append([]Option{field("any", "first")}, options...))
}

// LockFromPool takes count of the locks whose labels match a condition, such as
// `kind="android"`, as one grant. [Lock.Names] tells which.
func (c *Client) LockFromPool(ctx context.Context, labels string, count int, options ...Option) (*Lock, error) {
	search := []Option{field("any", "first"), field("labels", labels)}
	if count != 1 { // servers before version 0.4 refuse the field
		search = append(search, field("count", count))
	}
	return c.lockUnnamed(ctx, append(search, options...))
}

func (c *Client) lockUnnamed(ctx context.Context, options []Option) (*Lock, error) {
	t, err := newTerms(options)
	if err != nil {
		return nil, err
	}
	lock, _, err := c.acquire(ctx, "/locks", t)
	return lock, err
}

func (c *Client) lockNames(ctx context.Context, names []string, options []Option) (*Lock, error) {
	if err := checkNames(names...); err != nil {
		return nil, err
	}
	t, err := newTerms(options, names...)
	if err != nil {
		return nil, err
	}
	path := lockPath(names[0], "")
	if len(t.modes) > 1 || t.fields["any"] != nil {
		path = "/locks"
		t.moveToParts()
	} else if mode := t.modes[names[0]]; mode != "" {
		t.fields["mode"] = mode
	}
	lock, _, err := c.acquire(ctx, path, t)
	return lock, err
}

// moveToParts gives each lock of a claim for several its own mode or permits.
func (t *terms) moveToParts() {
	var parts []map[string]any
	for _, name := range slices.Sorted(maps.Keys(t.modes)) {
		part := map[string]any{"lock": name}
		if t.modes[name] != "" {
			part["mode"] = t.modes[name]
		}
		if t.fields["capacity"] != nil { // otherwise the permits are for limits
			part["capacity"], part["permits"] = t.fields["capacity"], t.fields["permits"]
		}
		parts = append(parts, part)
	}
	t.fields["all"] = parts
	delete(t.fields, "mode")
	if t.fields["capacity"] != nil {
		delete(t.fields, "capacity")
		delete(t.fields, "permits")
	}
}

// WithLock calls work under a lock, and releases the lock when work returns or
// panics. The context of work ends with ctx, or when the lock is lost. The error
// joins those of work and of [Lock.Release], so after a loss it matches [ErrLost].
func (c *Client) WithLock(ctx context.Context, name string, work func(context.Context, *Lock) error, options ...Option) (err error) {
	lock, err := c.Lock(ctx, name, options...)
	if err != nil {
		return err
	}
	defer func() {
		if ended := lock.Release(ctx); ended != nil && !errors.Is(err, ended) {
			err = errors.Join(err, ended)
		}
	}()
	both, cancel := context.WithCancelCause(lock.lease.bindBlock(lock.Context(), ctx))
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled { // a deadline has its own error
			cancel(context.Cause(ctx))
		}
	})()
	if deadline, ok := ctx.Deadline(); ok {
		var stop context.CancelFunc
		both, stop = context.WithDeadline(both, deadline)
		defer stop()
	}
	return work(lockContext{both, lock}, lock)
}
