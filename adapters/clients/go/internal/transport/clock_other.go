//go:build !linux

package transport

import (
	"sync"
	"time"
)

var clock = struct {
	sync.Mutex
	last    time.Time
	elapsed time.Duration
}{last: time.Now()}

// uptime reads a clock that never steps back, and counts while the machine is
// suspended. Go's monotonic clock may stand still then, so a jump of the wall
// clock counts as a suspend. Setting that clock forward can thus end a lease
// early, but nothing makes it last longer.
func uptime() time.Duration {
	clock.Lock()
	defer clock.Unlock()
	now := time.Now()
	step := now.Sub(clock.last)
	if wall := now.Round(0).Sub(clock.last.Round(0)); wall > step+10*time.Millisecond {
		step = wall
	}
	clock.last = now
	clock.elapsed += step
	return clock.elapsed
}
