package tenure

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// A grant is the answer to a claim that has succeeded.
type grant struct {
	Lock      string
	Token     string
	Fence     uint64
	TTL       int64                   `json:"ttl_ms"` // 0 for a static lock
	Remaining *int64                  `json:"remaining_ms"`
	All       []struct{ Lock string } // of a grant for several locks
	Item      *grantedItem
}

// body returns the parameters of a claim, except its wait.
func (t *terms) body(holder string) map[string]any {
	body := map[string]any{"holder": holder, "ttl": transport.Millis(t.ttl)}
	if t.isStatic {
		body["ttl"] = "none"
	}
	if t.lockDelay > 0 {
		body["lock_delay"] = transport.Millis(t.lockDelay)
	}
	maps.Copy(body, t.fields)
	return body
}

// acquire claims until the client has a lease. After a failure, neither a
// ticket nor a grant stays behind.
func (c *Client) acquire(ctx context.Context, path string, t *terms) (*Lock, *grant, error) {
	if err := c.checkNesting(ctx, t); err != nil {
		return nil, nil, err
	}
	withdrawal := "the withdrawal of a claim for " + t.describe(path)
	defer c.transport.Begin(withdrawal)() // Close ends the wait, and must not return before the withdrawal is queued
	end := c.now() + t.wait
	for {
		r := &transport.Request{Method: "POST", Path: path, Key: c.transport.NewKey(), Claim: t.body(c.holder)}
		isLong := end-r.Key.Created() > transport.MaxShortWait
		if t.wait > 0 {
			r.WaitsUntil, r.HasLongWait = end, isLong
		}
		lock, g, err := c.claimOnce(ctx, r, t)
		if err == nil {
			return lock, g, nil
		}
		if refusal, isRefusal := err.(*Error); !isRefusal || g != nil || refusal.Code == "unsupported" {
			c.transport.Withdraw(ctx, r, withdrawal, t.isStatic)
		}
		if ctx.Err() != nil {
			return nil, nil, transport.ContextError(ctx)
		}
		// The grant ended before the client could use it.
		isMissed := hasCode(err, "over", "not-held") || errors.Is(err, ErrLost)
		waitsLonger := isLong && c.now() < end && hasCode(err, "wait-timeout", "no-item")
		if !waitsLonger && !(isMissed && c.now() < end+c.transport.Patience()) {
			return nil, nil, err
		}
	}
}

// describe names what a claim is for.
func (t *terms) describe(path string) string {
	return cmp.Or(strings.Join(slices.Sorted(maps.Keys(t.modes)), ", "), path)
}

// claimOnce sends a claim, and starts its lease. It returns the grant if there
// was one, also with an error.
func (c *Client) claimOnce(ctx context.Context, r *transport.Request, t *terms) (*Lock, *grant, error) {
	g := new(grant)
	if _, err := c.send(ctx, r, g); err != nil {
		return nil, nil, err
	}
	if g.Token == "" {
		return nil, nil, errors.New("tenure: the answer to the claim is no grant: check the addresses of the servers")
	}
	l := newLease(ctx, c, g, t, r.Key.Created())
	if strings.HasPrefix(r.Path, "/queues/") && g.Item == nil {
		return nil, g, l.lost(errors.New("the attempt had ended when its answer arrived"))
	}
	if err := l.renewIfOld(ctx, t.wait > 0); err != nil {
		return nil, g, err
	}
	lock, err := l.start()
	if err == nil && t.releasesOnExit {
		lock.attachment = l.attach(ctx)
	}
	return lock, g, err
}
