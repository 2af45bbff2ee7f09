package tenure

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"
)

// maxWait is the longest wait that a server accepts.
const maxWait = 24 * time.Hour

// A claim is a request for a lock, under one key.
type claim struct {
	*terms
	holder       string
	until        time.Duration // when its wait ends
	isWithdrawal bool
}

// A grant is the answer to a claim that has succeeded.
type grant struct {
	Lock      string
	Token     string
	Fence     uint64
	Remaining *int64 `json:"remaining_ms"`
	Item      *grantedItem
}

func (c *claim) waits() bool {
	return c.wait > 0 && !c.isWithdrawal
}

// body returns the parameters of an attempt, with the rest of the wait.
func (c *claim) body(now time.Duration) map[string]any {
	body := maps.Clone(c.fields)
	body["holder"], body["ttl"] = c.holder, millis(c.ttl)
	if c.isStatic {
		body["ttl"] = "none"
	}
	if c.lockDelay > 0 {
		body["lock_delay"] = millis(c.lockDelay)
	}
	if c.waits() { // without any wait, the refusal would be "held"
		body["wait"] = millis(max(c.until-now, time.Millisecond))
	}
	if c.isWithdrawal {
		body["async"] = true
	}
	return body
}

// acquire claims until the client has a lease. After a failure, neither a
// ticket nor a grant stays behind.
func (c *Client) acquire(ctx context.Context, path string, t *terms) (*Lock, *grant, error) {
	if err := c.checkNesting(ctx, t); err != nil {
		return nil, nil, err
	}
	end := c.now() + t.wait
	for {
		cl := &claim{terms: t, holder: c.holder, until: min(end, c.now()+maxWait)}
		r := &request{method: "POST", path: path, key: c.newKey(), claim: cl}
		lock, g, err := c.claimOnce(ctx, r)
		if err == nil {
			return lock, g, nil
		}
		if _, isRefusal := err.(*Error); r.wasSent.Load() && (!isRefusal || g != nil) {
			c.cleanUp(ctx, func(ctx context.Context) error { return c.withdraw(ctx, r) })
		}
		if ctx.Err() != nil {
			return nil, nil, contextError(ctx)
		}
		// The grant ended before the client could use it.
		isMissed := hasCode(err, "over", "not-held") || errors.Is(err, ErrLost)
		isLongWait := cl.until < end && hasCode(err, "wait-timeout", "no-item")
		if !isLongWait && !(isMissed && c.now() < end+c.patience) {
			return nil, nil, err
		}
	}
}

// claimOnce sends a claim, and starts its lease. It returns the grant if there
// was one, also with an error.
func (c *Client) claimOnce(ctx context.Context, r *request) (*Lock, *grant, error) {
	g := new(grant)
	if _, err := c.send(ctx, r, g); err != nil {
		return nil, nil, err
	}
	if g.Token == "" {
		return nil, nil, errors.New("tenure: the answer to the claim is no grant: check the addresses of the servers")
	}
	l := newLease(ctx, c, g, r.claim.terms, r.key.created)
	if strings.HasSuffix(r.path, ":take") && g.Item == nil {
		return nil, g, l.lost(errors.New("the attempt had ended when its answer arrived"))
	}
	if l.isOld(r.claim.waits()) {
		if err := l.renew(ctx, c.patience); err != nil {
			return nil, g, err
		}
	}
	lock, err := l.start()
	return lock, g, err
}

// withdraw repeats a claim to learn its ticket or grant, and ends that. Closing
// the connection is not enough: a claim with a key keeps its position and grant.
func (c *Client) withdraw(ctx context.Context, r *request) error {
	cl := *r.claim
	cl.isWithdrawal = true
	for {
		var found struct{ Ticket, Lock, Token string }
		again := &request{method: "POST", path: r.path, key: r.key, claim: &cl, acceptsTicket: true}
		if _, err := c.send(ctx, again.asCleanup(), &found); err != nil {
			return err
		}
		undo := &request{method: "DELETE", path: c.lockPath(found.Lock), token: found.Token, key: c.newKey()}
		if found.Ticket != "" {
			undo.path = c.root + "/tickets/" + escape(found.Ticket)
		}
		// A ticket that is gone may have become a grant.
		if _, err := c.send(ctx, undo.asCleanup(), nil); !hasCode(err, "no-such-ticket") {
			return err
		}
	}
}

func (r *request) asCleanup() *request {
	r.outlivesClose, r.patience = true, cleanupPatience
	return r
}
