package tenure

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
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
	releasesOnExit    bool
	isSemaphore       bool
	capacity, permits int // of a semaphore, or 0
	lockDelay         time.Duration
	atLeast           time.Duration
	pick              string
	modes             map[string]string // of each lock, by its name as the program wrote it; "" is the default
	fields            map[string]any    // further parameters of the request
}

// newTerms returns the terms of a claim for these locks, or for none by name.
func newTerms(options []Option, names ...string) (*terms, error) {
	t := &terms{ttl: 30 * time.Second, wait: forever, renews: true, modes: map[string]string{}, fields: map[string]any{}}
	for _, option := range options {
		option(t)
	}
	if err := checkTTL(t.ttl); err != nil {
		return nil, err
	}
	if t.lockDelay < 0 {
		return nil, errors.New("tenure: the lock delay must not be negative")
	}
	if t.atLeast < 0 {
		return nil, errors.New("tenure: the minimum time must not be negative")
	}
	if t.atLeast > 0 && t.isStatic {
		return nil, errors.New("tenure: a static lock cannot have a minimum time: leave out Static or AtLeast")
	}
	if t.atLeast > 24*time.Hour { // a server would grant the ttl, and refuse the release
		return nil, &Error{Code: "bad-value", Status: 400, Detail: "the minimum time must be at most 24 hours"}
	}
	t.ttl = max(t.ttl, t.atLeast)
	for _, own := range []string{"ttl", "ttl_ms", "wait", "wait_ms", "async"} {
		if _, ok := t.fields[own]; ok {
			return nil, fmt.Errorf("tenure: the client controls the field %s: use the options TTL, Static and Wait", own)
		}
	}
	for name := range t.modes {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("tenure: ModeOf names %q, which is not a lock of the claim", name)
		}
	}
	if t.pick != "" {
		if t.fields["any"] == nil {
			return nil, errors.New("tenure: Pick applies only to LockAny and to pools")
		}
		t.fields["any"] = t.pick
	}
	mode, _ := t.fields["mode"].(string)
	for _, name := range names {
		t.modes[name] = cmp.Or(t.modes[name], mode)
	}
	if t.fields["capacity"] != nil {
		if t.fields["permits"] == nil {
			t.fields["permits"] = 1
		}
		t.capacity, _ = t.fields["capacity"].(int)
		t.permits, _ = t.fields["permits"].(int)
		t.isSemaphore = true
	}
	return t, nil
}

func checkTTL(ttl time.Duration) error {
	if ttl < 500*time.Millisecond {
		return fmt.Errorf("tenure: a ttl of %v is below 500ms: write it like 30*time.Second", ttl)
	}
	return nil
}

func (t *terms) hasLockDelay() bool {
	return t.lockDelay > 0 || t.fields["lock_delay"] != nil || t.fields["lock_delay_ms"] != nil
}

func field(name string, value any) Option {
	return func(t *terms) { t.fields[name] = value }
}

// TTL sets how long a lock lasts after its last renewal, and so how long a
// crashed holder blocks others: from 500 ms to 30 days. Default: 30 seconds.
func TTL(d time.Duration) Option {
	return func(t *terms) { t.ttl, t.isStatic = d, false }
}

// Wait limits the wait, after which the claim fails with [ErrNotAcquired].
// With 0 or less it tries once. By default it waits until its context ends.
func Wait(d time.Duration) Option {
	return func(t *terms) { t.wait = min(max(d, 0), forever) }
}

// NoRenew lets the lock end after its ttl, unless the program calls [Lock.Renew].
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

// AtLeast keeps other claims out until this long after the grant, at most 24 hours,
// however early the lock is released. So a scheduled job runs once. The ttl is
// raised to this time, which also covers a crash.
func AtLeast(d time.Duration) Option {
	return func(t *terms) { t.atLeast = d }
}

// Owner names an owner, of at most 128 bytes, by which any client of the same user
// finds the grant: see [Client.FindOwned]. A claim for a lock that its owner holds
// fails with [ErrOwned].
func Owner(name string) Option { return field("owner", name) }

// Pick sets how [Client.LockAny] or a pool chooses among free locks: "first", which
// is the default, "random" or "round-robin".
func Pick(strategy string) Option {
	return func(t *terms) { t.pick = strategy }
}

// Shared shares the lock with other readers.
func Shared() Option { return Mode("shared") }

// Mode sets the mode of all locks of the claim: "exclusive", which is the default,
// "shared", or one of "nl", "cr", "cw", "pr", "pw" and "ex".
func Mode(mode string) Option { return field("mode", mode) }

// ModeOf sets the [Mode] of one of the claim's locks.
func ModeOf(name, mode string) Option {
	return func(t *terms) { t.modes[name] = mode }
}

// WaitPriority lets the claim wait as if it had arrived n minutes earlier, from 0 to 9.
func WaitPriority(n int) Option { return field("priority", n) }

// Tolerates accepts a lock with these taints, such as `state="draining"`.
func Tolerates(taints string) Option { return field("tolerates", taints) }

// Fields adds further fields of the HTTP API to the claim, such as "value" or
// "overlap". The client controls "ttl", "wait" and "async", and refuses them here.
func Fields(fields map[string]any) Option {
	return func(t *terms) { maps.Copy(t.fields, fields) }
}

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
