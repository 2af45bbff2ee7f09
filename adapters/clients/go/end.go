package tenure

import (
	"context"
	"errors"
	"fmt"
)

// A verb is a way to end a lease.
type verb struct{ method, suffix string }

var (
	release = verb{"DELETE", ""}
	done    = verb{"POST", ":done"}
	fail    = verb{"POST", ":fail"}
)

// An ending is what the calls with one verb have in common.
type ending struct {
	key          key
	body         any  // that of the first call: a key must not be used for another request
	mayHaveEnded bool // a request with another key may have ended the grant
	isDecided    bool
	err          error
}

func (e *ending) hasSucceeded() bool {
	return e != nil && e.isDecided && e.err == nil
}

// end gives the lock back by v. If it is lost, the verb afterLoss gives back
// what may be left of it.
func (l *Lock) end(ctx context.Context, v verb, body any, afterLoss verb) error {
	ctx, cancel := l.stop(ctx)
	defer cancel()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return contextError(ctx)
	}
	if err := l.Err(); errors.Is(err, ErrLost) {
		l.abandon(ctx, afterLoss)
		return err
	}
	c, e := l.lease.client, l.endings[v]
	switch {
	case e != nil && e.isDecided:
		return e.err
	case v == release && (l.endings[done].hasSucceeded() || l.endings[fail].hasSucceeded()):
		return nil // these have released the lock
	case v == done && (l.endings[release] != nil || l.endings[fail] != nil):
		return fmt.Errorf("%w: an item cannot be done after Release or Fail", ErrReleased)
	case v == fail && l.endings[done].hasSucceeded():
		return fmt.Errorf("%w: the item is done", ErrReleased)
	case e == nil:
		e = &ending{key: c.newKey(), body: body, mayHaveEnded: len(l.endings) > 0}
		l.endings[v] = e
	case c.now()-e.key.created > maxKeyAge:
		e.key, e.mayHaveEnded = c.newKey(), true
	}
	return l.send(ctx, v, e)
}

// stop ends the lease, and returns the context in which to tell the servers.
func (l *Lock) stop(ctx context.Context) (context.Context, context.CancelFunc) {
	hadEnded := ctx.Err() != nil
	l.lease.check()
	l.lease.stop(ErrReleased)
	switch {
	case hadEnded:
		return context.WithTimeout(context.WithoutCancel(ctx), cleanupWait)
	case ctx.Err() != nil: // it derives from the lock's own context
		ctx = context.WithoutCancel(ctx)
	}
	return context.WithCancel(ctx)
}

func (l *Lock) send(ctx context.Context, v verb, e *ending) error {
	r := l.lease.request(v.method, v.suffix)
	r.key, r.body = e.key, e.body
	var result struct{ Already bool }
	_, err := l.lease.client.send(ctx, r, &result)
	switch {
	case hasCode(err, "not-held"):
		err = l.lease.lost(err)
	case err != nil:
		return err
	case result.Already && !e.mayHaveEnded && !l.lease.hasRunOut():
		err = l.lease.lost(errors.New("it had ended before its release"))
	}
	e.isDecided, e.err = true, err
	return err
}

// abandon gives back what may be left of a lost lock, once. It leaves a lock
// with a lock delay to run out, because a release would skip the delay.
func (l *Lock) abandon(ctx context.Context, v verb) {
	if l.endings[v] != nil || l.lease.mayHaveDelay {
		return
	}
	c, r := l.lease.client, l.lease.request(v.method, v.suffix)
	r.key = c.newKey()
	l.endings[v] = &ending{key: r.key}
	c.cleanUp(ctx, func(ctx context.Context) error {
		_, err := c.send(ctx, r.asCleanup(), nil)
		return err
	})
}

func (l *lease) hasRunOut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.client.now() >= l.end()
}
