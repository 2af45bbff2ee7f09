package tenure

import (
	"context"
	"fmt"
	"slices"
)

// heldKey finds the lease of a lock in its context, and in all that inherit the
// values of that context.
type heldKey struct {
	client *Client
	name   string
}

// boundKey finds those leases whose end also ends a context.
type boundKey struct{}

func boundLeases(ctx context.Context) []*lease {
	if ctx.Done() == nil {
		return nil
	}
	leases, _ := ctx.Value(boundKey{}).([]*lease)
	return leases
}

// mark returns the parent of a lease's context, with the values of ctx.
func (l *lease) mark(ctx context.Context, names []string) context.Context {
	ctx = context.WithValue(context.WithoutCancel(ctx), boundKey{}, []*lease{l})
	for _, name := range append([]string{l.name}, names...) { // a server has its own spelling
		ctx = context.WithValue(ctx, heldKey{l.client, name}, l)
	}
	return ctx
}

// checkNesting refuses an endless wait that cannot succeed: a lock blocks it, and
// the end of that lock cancels it. It warns of other claims for a lock of ctx.
func (c *Client) checkNesting(ctx context.Context, t *terms) error {
	if t.wait < forever {
		return nil
	}
	for _, name := range t.names {
		l, ok := ctx.Value(heldKey{c, name}).(*lease)
		if !ok || l.check() != nil {
			continue
		}
		if l.blocks(t) && slices.Contains(boundLeases(ctx), l) {
			return fmt.Errorf("%w: %s is claimed under its own context: pass the lock to the inner call", ErrDeadlock, name)
		}
		if c.isNewWarning(name) {
			c.log.WarnContext(ctx, "tenure: a claim for a lock that its caller holds may wait forever: give it a Wait", "lock", name)
		}
	}
	return nil
}

func (l *lease) blocks(t *terms) bool {
	return t.isExclusive || l.isExclusive || t.capacity > 0 && l.permits+t.permits > t.capacity
}
