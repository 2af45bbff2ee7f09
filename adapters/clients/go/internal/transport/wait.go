package transport

import (
	"context"
	"errors"
	"time"
)

const (
	// maxWait is the longest wait that a server accepts.
	maxWait = 30 * 24 * time.Hour
	// MaxShortWait is the same while a server is older than version 0.5.
	MaxShortWait = 24 * time.Hour
	// An attempt that ends this long after its timeout shows that the client was paused.
	minClientPause = time.Second
)

var errAskAgain = errors.New("the claim still waits")

// remainingWait returns the field "wait" of the next attempt.
func (c *call) remainingWait() string {
	left := max(c.r.WaitsUntil-c.t.Now(), time.Millisecond) // without any wait, the refusal would be "held"
	if !c.r.HasLongWait {
		left = min(left, MaxShortWait)
	}
	if left >= maxWait {
		return "forever"
	}
	return Millis(left)
}

// await sends an attempt of a claim that may wait, for which a healthy server is silent.
func (c *call) await(ctx context.Context, s *server, e exchange) (*response, error) {
	began := c.t.Now()
	c.deadline = min(c.deadline, began+c.patience)
	due := min(began+e.askAgain, max(began, c.r.WaitsUntil))
	end := due + min(c.timeout(), c.deadline-began)
	if e.isOlderForm {
		end = began + c.olderWait
	}
	end = min(end, c.r.WaitsUntil+c.patience)
	res, err := s.roundTripWithin(ctx, end-began, e)
	if now := c.t.Now(); now > end+minClientPause {
		c.renewPatience(now)
	} else if c.pace.isSlow() || err != nil && len(c.failures) == 0 { // the server was healthy until its answer was due
		c.renewPatience(min(now, due))
	}
	return res, err
}

// renewPatience lets the patience of a waiting claim count from a later time.
func (c *call) renewPatience(from time.Duration) {
	c.deadline = max(c.deadline, min(from, c.r.WaitsUntil)+c.patience)
}

// continueWait forgets the failures of a claim that waits at a healthy server. Its
// patience begins with its next attempt, so that no pause before that uses it up.
func (c *call) continueWait(s *server) {
	c.t.noteServed(s)
	c.renewPatience(c.r.WaitsUntil)
	c.doublings, c.pause, c.round, c.hasLeft = 0, firstPause, round{}, false
	c.isWaiting = true
	clear(c.failures)
}
