package transport

import (
	"context"
	"time"
)

// A verdict is the outcome of an attempt.
type verdict struct {
	answer *Answer
	err    error
}

// overlap lets the attempts of a renewal overlap: one that has timed out stays
// open until the next has timed out too. Otherwise a short lease would be lost
// whenever the servers become slower than the timeout. The oldest stays until its
// server times out again: on a slow network, the others must first connect.
type overlap struct {
	*call
	first     chan verdict       // the first one that decides the call
	interrupt context.CancelFunc // ends all attempts, and the pause between them
	overdue   []overdue
}

// An overdue attempt has timed out, and is still open.
type overdue struct {
	server *server
	hangUp context.CancelFunc
}

func (c *call) runOverlapping(ctx context.Context) (*Answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := &overlap{call: c, first: make(chan verdict, 1), interrupt: cancel}
	a, err := c.run(ctx, o.attempt)
	select {
	case v := <-o.first:
		return v.answer, v.err
	default:
		return a, err
	}
}

func (o *overlap) attempt(ctx context.Context, s *server, index uint64) (*Answer, error) {
	ctx, hangUp := context.WithCancel(ctx)
	own := make(chan verdict, 1)
	go func() {
		defer hangUp()
		a, err := o.call.attempt(ctx, s, index)
		if err == nil || o.isFinal(err) {
			select {
			case o.first <- verdict{a, err}:
				s.isSuspect.Store(false) // it was only slow
				o.t.noteServed(s)
				o.interrupt()
			default:
			}
		}
		own <- verdict{a, err}
	}()
	// After a failure, a renewal goes to another server as soon as one is found.
	var found <-chan struct{}
	if !s.isLearned() && !o.hasLeft && len(o.failures) > 0 {
		found = o.t.nextFound()
	}
	select {
	case v := <-own:
		return v.answer, v.err
	case <-found:
		o.hasLeft = true
	case <-time.After(min(o.timeout(), o.deadline-o.t.Now())):
	}
	o.keep(overdue{s, hangUp})
	return nil, errTimeout
}

func (o *overlap) keep(last overdue) {
	kept := 0
	if len(o.overdue) > 0 && o.overdue[0].server != last.server {
		kept = 1
	}
	for _, each := range o.overdue[kept:] {
		each.hangUp()
	}
	o.overdue = append(o.overdue[:kept], last)
}
