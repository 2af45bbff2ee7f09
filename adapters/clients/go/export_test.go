package tenure

import (
	"sync/atomic"
	"time"
)

// Suspendable returns a function that advances the client's clock but no timer,
// as a suspend of the machine does.
func Suspendable(c *Client) (suspend func(time.Duration)) {
	var slept atomic.Int64
	now := c.transport.Now
	c.transport.Now = func() time.Duration { return now() + time.Duration(slept.Load()) }
	return func(d time.Duration) { slept.Add(int64(d)) }
}

// Renew sends a renewal with this first timeout.
func Renew(l *Lock, timeout time.Duration) error {
	l.lease.mu.Lock()
	l.lease.ttl, l.lease.renews = 6*timeout, false
	l.lease.mu.Unlock()
	return l.lease.renew(l.Context(), 50*timeout)
}
