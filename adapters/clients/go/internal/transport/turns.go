package transport

import (
	"context"
	"sync"
	"time"
)

const (
	maxTurns = 32
	// busyAskAgain is how long a waiting claim keeps a turn that others may need.
	busyAskAgain = 50 * time.Millisecond
)

// turns bound the attempts that run at once. A burst of handshakes would make all time out.
type turns struct {
	taken  chan struct{} // an element for each
	urgent chan struct{} // passes a turn on, ahead of those who wait for room in taken
}

func newTurns(count int) turns { return turns{make(chan struct{}, count), make(chan struct{})} }

func (ts turns) isBusy() bool { return len(ts.taken) > cap(ts.taken)/2 }

func (ts turns) end() {
	select {
	case ts.urgent <- struct{}{}:
	default:
		<-ts.taken
	}
}

// takeTurn reports whether the call had to queue. It returns without a turn if
// ctx or the patience ends, or if a renewal cannot wait any longer.
func (c *call) takeTurn(ctx context.Context) (hasQueued bool) {
	ts := c.t.turns
	if c.r.IsRenewal {
		ts = c.t.renewalTurns
	}
	// An earlier call may have sent the key of a holder's request, or of a withdrawal.
	isNew := !c.hasBegun && c.r.Token == "" && !c.r.isWithdrawal
	c.hasBegun = true
	select {
	case ts.taken <- struct{}{}:
		c.endTurn = sync.OnceFunc(ts.end)
		return false
	default:
	}
	urgent := ts.urgent
	if isNew {
		urgent = nil
	}
	if c.queue(ctx, ts, urgent) {
		c.endTurn = sync.OnceFunc(ts.end)
	}
	if isNew {
		c.r.Key.created = c.t.Now()
		if c.r.WaitsUntil != 0 { // the patience ends no later than its length after this
			c.r.WaitsUntil = max(c.r.WaitsUntil, c.t.Now())
		}
	}
	return true
}

func (c *call) queue(ctx context.Context, ts turns, urgent <-chan struct{}) (hasTurn bool) {
	for {
		if len(c.failures) == 0 { // a queue that moves uses up no patience
			c.deadline = max(c.deadline, time.Duration(c.t.lastServed.Load())+c.patience)
		}
		until := c.deadline
		if c.r.IsRenewal { // longer leases may spend all turns on a silent server
			until = min(until, c.created+c.r.Timeout)
		}
		if hasTurn || ctx.Err() != nil || c.t.Now() >= until {
			return hasTurn
		}
		select {
		case ts.taken <- struct{}{}:
			hasTurn = true
		case <-urgent:
			hasTurn = true
		case <-ctx.Done():
		case <-time.After(until - c.t.Now()):
		}
	}
}
