package transport

import (
	"context"
	"time"
)

const (
	maxSuggestion = 14 * time.Second
	// distrust is how long attempts stay short after a long one has failed, since a proxy may have ended it.
	distrust = time.Minute
)

// A pace lets a claim that is far from its turn ask as rarely as its server suggests.
type pace struct {
	suggested      time.Duration // the next ask_again, or 0 for the usual one
	distrustsUntil time.Duration
}

func (p *pace) isSlow() bool { return p.suggested != 0 }

func (p *pace) noteFailure(now time.Duration) {
	if p.isSlow() {
		*p = pace{distrustsUntil: now + distrust}
	}
}

// followSuggestion takes that of a 202, if a silent server would leave time for
// another. The wait at an older server has no answer.
func (c *call) followSuggestion(ctx context.Context, a *Answer) {
	c.pace.suggested = 0
	if a == nil || c.t.Now() < c.pace.distrustsUntil {
		return
	}
	left := c.r.WaitsUntil - c.t.Now()
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	if a.askAgain > FirstTimeout && a.askAgain <= min(maxSuggestion, left/3) {
		c.pace.suggested = a.askAgain
	}
}
