package tenure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// heldKey finds a [held] lock in its context, and in all that inherit the
// values of that context.
type heldKey struct {
	client *Client
	name   string
}

type held struct {
	lease *lease
	share share
}

// A share is how much of one lock a claim takes.
type share struct {
	mode    string // or "" for permits
	permits int
}

// boundKey finds the [bound] of a context.
type boundKey struct{}

// A bound is what ends the context of a lock or a block.
type bound struct {
	leases   []*lease
	deadline time.Time
}

// boundLeases returns the leases whose end ends a context. A context with a
// deadline of its own may have been detached from them, which it does not show.
func boundLeases(ctx context.Context) []*lease {
	b, _ := ctx.Value(boundKey{}).(bound)
	if deadline, _ := ctx.Deadline(); ctx.Done() == nil || !deadline.Equal(b.deadline) {
		return nil
	}
	return b.leases
}

// bindBlock marks the context of a block, which also ends with the outer one.
func (l *lease) bindBlock(block, outer context.Context) context.Context {
	deadline, _ := outer.Deadline()
	return context.WithValue(block, boundKey{}, bound{append([]*lease{l}, boundLeases(outer)...), deadline})
}

// mark returns the parent of a lease's context, with the values of ctx.
func (l *lease) mark(ctx context.Context, t *terms) context.Context {
	ctx = context.WithValue(context.WithoutCancel(ctx), boundKey{}, bound{leases: []*lease{l}})
	for name := range t.modes {
		if !t.hasChoice() || name == l.name {
			ctx = context.WithValue(ctx, heldKey{l.client, name}, held{l, t.shareOf(name)})
		}
	}
	if t.fields["labels"] != nil && t.fields["mode"] == nil { // only the grant names the locks of a pool
		for _, name := range l.names {
			ctx = context.WithValue(ctx, heldKey{l.client, name}, held{l, t.shareOf(name)})
		}
	}
	if len(slices.Compact(slices.Sorted(maps.Values(t.modes)))) == 1 { // a server has its own spelling
		anyName := slices.Collect(maps.Keys(t.modes))[0]
		ctx = context.WithValue(ctx, heldKey{l.client, l.name}, held{l, t.shareOf(anyName)})
	}
	return ctx
}

// checkNesting refuses an endless wait that cannot succeed: a lock blocks it, and
// the end of that lock cancels it. It warns of other claims for a lock of ctx.
func (c *Client) checkNesting(ctx context.Context, t *terms) error {
	if t.wait < forever || t.hasChoice() {
		return nil
	}
	for name := range t.modes {
		h, ok := ctx.Value(heldKey{c, name}).(held)
		if !ok || h.lease.check() != nil {
			continue
		}
		if h.share.blocks(t.shareOf(name), t.capacity) && slices.Contains(boundLeases(ctx), h.lease) {
			return fmt.Errorf("%w: %s is claimed under its own context: pass the lock to the inner call", ErrDeadlock, name)
		}
		if c.transport.IsNewWarning(name) {
			c.log.WarnContext(ctx, "tenure: a claim for a lock that its caller holds may wait forever: give it a Wait", "lock", name)
		}
	}
	return nil
}

func (t *terms) hasChoice() bool {
	return t.fields["any"] != nil && len(t.modes) > 1
}

func (t *terms) shareOf(name string) share {
	if t.isSemaphore {
		return share{permits: t.permits}
	}
	return share{mode: cmp.Or(t.modes[name], "exclusive")}
}

// blocks reports whether a claim certainly waits for this share.
func (s share) blocks(claim share, capacity int) bool {
	excludes := func(a, b share) bool { return (a.mode == "exclusive" || a.mode == "ex") && b.mode != "nl" }
	return excludes(s, claim) || excludes(claim, s) || capacity > 0 && s.permits+claim.permits > capacity
}
