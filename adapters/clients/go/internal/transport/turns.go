package transport

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxTurns = 32
	// askAgainWithTurn is how long a claim that keeps its turn waits at a server.
	askAgainWithTurn = 50 * time.Millisecond
)

// openAttempts counts those of all clients, except long waits.
var openAttempts atomic.Int64

var spareFiles = sync.OnceValue(func() int64 {
	limit := int64(8192) // macOS and Windows let Go open more
	limits, _ := os.ReadFile("/proc/self/limits")
	_, row, _ := strings.Cut(string(limits), "open files")
	_, _ = fmt.Sscan(row, &limit)
	return limit / 4
})

// turns bound the attempts that connect, or have no spare file. A burst of handshakes would make all time out.
type turns struct {
	taken  chan struct{} // an element for each
	urgent chan struct{} // passes a turn on, ahead of those who wait for room in taken
}

func newTurns(count int) turns { return turns{make(chan struct{}, count), make(chan struct{})} }

func (ts turns) end() {
	select {
	case ts.urgent <- struct{}{}:
	default:
		<-ts.taken
	}
}

func (c *call) endTurn() {
	if ts := c.turn.Swap(nil); ts != nil {
		ts.end()
	}
}

// takeTurn reports whether the call had to queue. It returns without a turn if
// ctx or the patience ends, or if a renewal cannot wait any longer.
func (c *call) takeTurn(ctx context.Context) (hasQueued bool) {
	ts := &c.t.turns
	if c.r.IsRenewal {
		ts = &c.t.renewalTurns
	}
	// An earlier call may have sent the key of a holder's request, or of a withdrawal.
	isNew := !c.hasBegun && c.r.Token == "" && !c.r.isWithdrawal
	c.hasBegun = true
	select {
	case ts.taken <- struct{}{}:
		c.turn.Store(ts)
		return false
	default:
	}
	urgent := ts.urgent
	if isNew {
		urgent = nil
	}
	if c.queue(ctx, ts, urgent) {
		c.turn.Store(ts)
	}
	if isNew {
		c.r.Key.created = c.t.Now()
		if c.r.WaitsUntil != 0 { // the patience ends no later than its length after this
			c.r.WaitsUntil = max(c.r.WaitsUntil, c.t.Now())
		}
	}
	return true
}

func (c *call) queue(ctx context.Context, ts *turns, urgent <-chan struct{}) (hasTurn bool) {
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
