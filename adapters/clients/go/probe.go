package tenure

import (
	"context"
	"fmt"
	"time"
)

// A probe is a check of a server's health, which all waiting claims share.
type probe struct {
	done chan struct{}
	err  error
}

// check starts a check of a server, unless one is running.
func (t *transport) check(s *server, timeout time.Duration) *probe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.probe != nil {
		return s.probe
	}
	p := &probe{done: make(chan struct{})}
	s.probe = p
	go func() {
		p.err = t.askReady(s, timeout)
		s.mu.Lock()
		s.probe = nil
		s.mu.Unlock()
		close(p.done)
	}()
	return p
}

func (t *transport) askReady(s *server, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.life, timeout)
	defer cancel()
	res, err := s.roundTrip(ctx, exchange{method: "GET", path: "/readyz", header: t.header()})
	switch {
	case err != nil && ctx.Err() != nil:
		return errTimeout
	case err != nil:
		return err
	case res.status >= 500:
		return fmt.Errorf("it is not ready (status %d)", res.status)
	}
	noteIndex(&t.index, res) // so that the next attempt of a waiting claim is not late
	s.answered.Store(int64(t.now()))
	return nil
}
