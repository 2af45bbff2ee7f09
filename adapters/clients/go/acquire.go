package tenure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// Lock waits for a lock, and renews it until it is released or lost.
//
// The context governs only the wait: if it ends, the claim leaves the queue.
// The lock outlives it, but [Lock.Context] has its values.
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
	t, err := newTerms(options)
	if err != nil {
		return nil, err
	}
	if err := checkNames(names...); err != nil {
		return nil, err
	}
	t.names = slices.Compact(slices.Sorted(slices.Values(names)))
	path := c.lockPath(names[0])
	if len(t.names) > 1 {
		path = c.root + "/locks"
		t.moveToParts()
	}
	lock, _, err := c.acquire(ctx, path, t)
	return lock, err
}

// moveToParts gives each lock of a claim for several its own mode or permits.
func (t *terms) moveToParts() {
	own := []string{"mode"}
	if t.fields["capacity"] != nil { // otherwise the permits are for limits
		own = append(own, "capacity", "permits")
	}
	var parts []map[string]any
	for _, name := range t.names {
		part := map[string]any{"lock": nameText(name)}
		for _, field := range own {
			part[field] = t.fields[field]
		}
		parts = append(parts, part)
	}
	t.fields["all"] = parts
	for _, field := range own {
		delete(t.fields, field)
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
	bound := append([]*lease{lock.lease}, boundLeases(ctx)...)
	both, cancel := context.WithCancelCause(context.WithValue(lock.Context(), boundKey{}, bound))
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

func checkNames(names ...string) error {
	if len(names) == 0 {
		return errors.New("tenure: a claim needs the name of a lock")
	}
	for _, name := range names {
		if name == "" || !utf8.ValidString(name) {
			return fmt.Errorf("tenure: the name %q must be UTF-8, and not empty", name)
		}
	}
	return nil
}
