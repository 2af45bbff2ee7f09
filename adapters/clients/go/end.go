package tenure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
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
	key          transport.Key
	body         any  // that of the first call: a key must not be used for another request
	mayHaveEnded bool // a request with another key may have ended the grant
	isDecided    bool
	err          error
}

// end gives the lock back by v. If it is lost, the verb afterLoss gives back
// what may be left of it. The context limits only how long the caller waits.
func (l *Lock) end(ctx context.Context, v verb, body any, afterLoss verb) error {
	ctx, cancel := l.stop(ctx)
	defer cancel()
	waited := make(chan struct{})
	least := time.Now().Add(cleanupWait)
	defer context.AfterFunc(ctx, func() { time.AfterFunc(time.Until(least), func() { close(waited) }) })()
	select {
	case l.turn <- struct{}{}:
	case <-waited:
		return transport.ContextError(ctx)
	}
	if err := l.Err(); errors.Is(err, ErrLost) {
		defer func() { <-l.turn }()
		l.abandon(ctx, afterLoss)
		return err
	}
	result := make(chan error, 1)
	endTask := l.lease.client.transport.Begin(l.describeEnd())
	go func() {
		defer func() { <-l.turn }()
		defer endTask()
		result <- l.endOnce(context.WithoutCancel(ctx), v, body)
	}()
	select {
	case err := <-result:
		return err
	case <-waited:
		return transport.ContextError(ctx)
	}
}

func (l *Lock) describeEnd() string { return "the end of the lock " + l.lease.name }

// stop ends the lease. If that ends ctx, which then derives from the lock's own
// context, it returns one that has only its values and its deadline.
func (l *Lock) stop(ctx context.Context) (context.Context, context.CancelFunc) {
	hadEnded := ctx.Err() != nil
	l.lease.check()
	l.lease.stop(ErrReleased)
	if hadEnded || context.Cause(ctx) != ErrReleased {
		return ctx, func() {}
	}
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(context.WithoutCancel(ctx), deadline)
	}
	return context.WithoutCancel(ctx), func() {}
}

// endOnce sends the request for v, unless earlier calls decide its outcome.
func (l *Lock) endOnce(ctx context.Context, v verb, body any) error {
	c, e := l.lease.client, l.endings[v]
	switch {
	case v != done && l.hasEnded():
		return nil
	case e != nil && e.isDecided:
		return e.err
	case v == done && (l.endings[release] != nil || l.endings[fail] != nil):
		return fmt.Errorf("%w: an item cannot be done after Release or Fail", ErrReleased)
	case e == nil:
		e = &ending{key: c.transport.NewKey(), body: body, mayHaveEnded: len(l.endings) > 0}
		l.endings[v] = e
	case c.transport.IsOld(e.key):
		e.key, e.mayHaveEnded = c.transport.NewKey(), true
	}
	return l.send(ctx, v, e)
}

// hasEnded reports whether any call has succeeded.
func (l *Lock) hasEnded() bool {
	for _, e := range l.endings {
		if e.isDecided && e.err == nil {
			return true
		}
	}
	return false
}

func (l *Lock) send(ctx context.Context, v verb, e *ending) error {
	r := l.lease.request(v.method, v.suffix)
	r.Key, r.Body, r.OutlivesClose = e.key, e.body, true
	if t := l.lease.client.transport; v == release {
		// It is of no use after the lease, but a slow network gets time for two attempts.
		r.Patience = min(t.Patience(), max(l.lease.timeLeft(), transport.FirstTimeout, 8*t.Latency()))
	}
	var result struct{ Already bool }
	err := l.lease.sendEnd(ctx, r, &result)
	switch {
	case hasCode(err, "not-held"):
		err = l.lease.lost(err)
	case err != nil:
		return err
	case result.Already && !e.mayHaveEnded && l.lease.timeLeft() > 0:
		err = l.lease.lost(errors.New("it had ended before its release"))
	}
	e.isDecided, e.err = true, err
	return err
}

// abandon gives back what may be left of a lost lock, once. It leaves a lock to
// run out if a release would skip its lock delay, or end it for an adopter.
func (l *Lock) abandon(ctx context.Context, v verb) {
	if len(l.endings) > 0 || l.lease.mayHaveDelay || l.lease.isLeftByClose() {
		return
	}
	c, r := l.lease.client, l.lease.request(v.method, v.suffix)
	r.Key, r.Patience, r.OutlivesClose = c.transport.NewKey(), transport.CleanupPatience, true
	l.endings[v] = &ending{key: r.Key}
	c.cleanUp(ctx, l.describeEnd(), func(ctx context.Context) error {
		return l.lease.sendEnd(ctx, r, nil)
	})
}

// sendEnd sends the request of a verb, with the lease's minimum time. Servers of
// version 0.2 refuse that time. Until it has passed, the lease is then left to
// run out: its ttl is no shorter.
func (l *lease) sendEnd(ctx context.Context, r *transport.Request, result any) error {
	c := l.client
	if l.atLeast > 0 {
		r.Body = map[string]string{"at_least": transport.Millis(l.atLeast)}
		if _, err := c.send(ctx, r, result); !hasCode(err, "unknown-field", "invalid") {
			return err
		}
		if c.now() < l.received+l.atLeast+l.atLeast/1000 {
			c.log.WarnContext(ctx, "tenure: the lock stays until its ttl ends: a release with a minimum time needs version 0.3 on all servers", "lock", l.name)
			return nil
		}
		r.Body = nil
	}
	_, err := c.send(ctx, r, result)
	return err
}

func (l *lease) timeLeft() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end() - l.client.now()
}
