package transport

import (
	"context"
	"fmt"
	"time"
)

// A probe is a question in the background, whose outcome several calls share.
type probe struct {
	done chan struct{}
	err  error
}

func startProbe(ask func() error) *probe {
	p := &probe{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = ask()
	}()
	return p
}

func (p *probe) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// noteInterruption checks a server whose attempt the program has ended early. If it
// is silent, and all calls end before their timeout, no attempt would ever fail.
func (t *Transport) noteInterruption(s *server) {
	if s.ip == "" { // the name server is silent
		t.noteFailure(s)
	} else if t.Now() >= time.Duration(s.answered.Load())+checkInterval && !t.IsShut() {
		t.check(s, min(max(FirstTimeout, 2*t.Latency()), maxTimeout))
	}
}

// check starts a check of a server, unless one is running. If it fails, later
// requests begin at another server.
func (t *Transport) check(s *server, timeout time.Duration) *probe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.probe == nil || s.probe.isDone() {
		s.probe = startProbe(func() error {
			err := t.askReady(s, timeout)
			if err != nil && !t.IsShut() {
				s.suspect()
				t.noteFailure(s)
			}
			return err
		})
	}
	return s.probe
}

func (t *Transport) askReady(s *server, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.life, timeout)
	defer cancel()
	res, err := s.roundTrip(ctx, exchange{method: "GET", path: "/readyz", withKey: true})
	switch {
	case err != nil && ctx.Err() != nil:
		return errTimeout
	case err != nil:
		return err
	case res.status >= 500:
		return fmt.Errorf("it is not ready (status %d)", res.status)
	}
	noteIndex(&t.index, res) // so that the next attempt of a waiting claim is not late
	return nil
}
