package transport

import (
	"context"
	"errors"
	"time"
)

const (
	checkInterval = 2 * time.Second
	firstConnAge  = 5 * time.Second
	maxConnAge    = 20 * time.Second
	handoverTime  = 50 * time.Millisecond // for which a claim has both connections
)

// errReplace asks for another attempt at the same server.
var errReplace = errors.New("the connection or the API key is old")

// await is the attempt of a claim that may wait. A healthy server is silent
// then, so checks of the server take the place of a timeout. A proxy may also
// lose the connection without closing it, so that is replaced now and then.
func (c *call) await(ctx context.Context, s *server, e exchange) (res *response, err error) {
	now := c.t.Now() // read once in each turn, so that no pause of the client goes unnoticed
	outcomes, hangUp := c.open(ctx, s, e)
	defer func() {
		if err == errReplace {
			c.closeOld = hangUp
		} else {
			hangUp()
		}
	}()
	replace := time.After(c.connAge)
	healthy := now
	var check *probe
	for {
		// A check is due in time to save the rest of the patience.
		due := healthy + min(checkInterval, max(min(c.silence, (c.deadline-healthy)/2), firstPause))
		if now >= c.deadline {
			return nil, errTimeout
		}
		if check == nil && now >= due {
			check = c.t.check(s, c.firstTimeout())
		}
		wake, checked := min(due, c.deadline), (<-chan struct{})(nil)
		if check != nil {
			wake, checked = c.deadline, check.done
		}
		select {
		case o := <-outcomes:
			return o.res, o.err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-replace:
			if check == nil {
				c.connAge = min(2*c.connAge, maxConnAge)
				return nil, errReplace
			}
			replace = time.After(firstPause) // the check may show that the server is at fault
		case <-checked:
			if check.err != nil {
				return nil, check.err
			}
			check = nil
		case <-time.After(wake - now):
		}
		if answered := time.Duration(s.answered.Load()); answered > healthy {
			healthy = answered
			clear(c.failures) // they must not decide a later round
			c.renewPatience(healthy)
			c.t.KeepMembersCurrent()
		}
		if now = c.t.Now(); now > wake+time.Second { // the client was paused, which is no fault of the server
			c.renewPatience(now)
		}
	}
}

// renewPatience lets the patience of a waiting claim count from a later time.
func (c *call) renewPatience(from time.Duration) {
	c.deadline = max(c.deadline, min(from, c.r.WaitsUntil)+c.patience)
}

type outcome struct {
	res *response
	err error
}

// open sends the claim in the background. The connection that it replaces is
// closed only afterwards: other claims may pass one that has no connection.
func (c *call) open(ctx context.Context, s *server, e exchange) (_ <-chan outcome, hangUp func()) {
	closeOld := c.closeOld
	c.closeOld, e.needsNewConn = nil, closeOld != nil
	if closeOld == nil {
		closeOld = func() {}
	}
	onSend := e.onSend
	e.onSend = func() { onSend(); time.AfterFunc(handoverTime, closeOld) }
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	outcomes, ended := make(chan outcome, 1), make(chan struct{})
	go func() {
		defer close(ended)
		defer closeOld()
		res, err := s.roundTrip(ctx, e)
		outcomes <- outcome{res, err}
	}()
	return outcomes, func() { cancel(); <-ended }
}
