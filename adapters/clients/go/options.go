package tenure

import (
	"errors"
	"fmt"
	"time"
)

// An Option changes how a lock is claimed. A server refuses one that does not
// apply to the call, such as [Shared] for [Client.Take].
type Option func(*terms)

// terms are what a program asks for in a claim.
type terms struct {
	ttl, wait         time.Duration
	isStatic          bool
	renews            bool
	isExclusive       bool // the claim conflicts with every other one
	capacity, permits int  // of a semaphore, or 0
	lockDelay         time.Duration
	names             []string       // the locks, as the program wrote them
	fields            map[string]any // further parameters of the request
}

func newTerms(options []Option) (*terms, error) {
	t := &terms{ttl: 30 * time.Second, wait: forever, renews: true, fields: map[string]any{}}
	for _, option := range options {
		option(t)
	}
	if t.ttl < 500*time.Millisecond {
		return nil, fmt.Errorf("tenure: a ttl of %v is below 500ms: write it like 30*time.Second", t.ttl)
	}
	if t.lockDelay < 0 {
		return nil, errors.New("tenure: the lock delay must not be negative")
	}
	if capacity, ok := t.fields["capacity"].(int); ok {
		if t.fields["permits"] == nil {
			t.fields["permits"] = 1
		}
		t.capacity, t.permits = capacity, t.fields["permits"].(int)
	}
	t.isExclusive = t.fields["mode"] == nil && t.fields["capacity"] == nil
	return t, nil
}

func field(name string, value any) Option {
	return func(t *terms) { t.fields[name] = value }
}

// TTL sets how long a lock lasts after its last renewal, and so how long a
// crashed holder blocks others: from 500 ms to 24 hours. Default: 30 seconds.
func TTL(d time.Duration) Option {
	return func(t *terms) { t.ttl, t.isStatic = d, false }
}

// Wait limits the wait, after which the claim fails with [ErrNotAcquired].
// With 0 or less it tries once. By default it waits until its context ends.
func Wait(d time.Duration) Option {
	return func(t *terms) { t.wait = min(max(d, 0), forever) }
}

// NoRenew lets the lock end after its ttl.
func NoRenew() Option {
	return func(t *terms) { t.renews = false }
}

// Static takes a lock without a ttl. It lasts until it is released, even if
// the program crashes. Its holder is not told if an operator takes it.
func Static() Option {
	return func(t *terms) { t.isStatic = true }
}

// LockDelay keeps the lock from the next holder for this long, at most a
// minute, if it ends in another way than by a release.
func LockDelay(d time.Duration) Option {
	return func(t *terms) { t.lockDelay = d }
}

// Shared shares the lock with other readers.
func Shared() Option { return field("mode", "shared") }

// Capacity makes the lock a semaphore with n permits. All its holders must
// name the same capacity.
func Capacity(n int) Option { return field("capacity", n) }

// Permits takes n permits of the semaphore, or without a [Capacity] of each
// limit. Default: 1.
func Permits(n int) Option { return field("permits", n) }

// Limits takes permits of all limits that apply to the pairs, together with
// the lock.
func Limits(pairs Pairs) Option { return field("limits", pairs.object()) }

// Selector makes [Client.Take] consider only the channels that match a
// condition, such as `kind="web"`. Use [Quote] for values in it.
func Selector(condition string) Option { return field("selector", condition) }

// Order sets how [Client.Take] chooses among channels: "oldest", which is the
// default, "round-robin", "random" or "priority".
func Order(order string) Option { return field("order", order) }
