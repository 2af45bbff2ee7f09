package tenure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// To a client, a lock with ttl=connection looks like a lease with this ttl. Its
// server renews it after each third of that.
const connectionTTL = 10 * time.Second

// AdoptExclusive takes over a lock by the [Lock.Name] and [Lock.Token] that
// another process got, and renews it unless it is static. The lock gets a new
// token and fencing token, so only one process can adopt it, and the old token
// releases nothing. It fails with [ErrLost] if the lock has ended or was adopted.
//
// It needs version 0.3 on all servers. If it ends without an answer, the lock
// may stay until its ttl ends, and a static one until an operator takes it.
func (c *Client) AdoptExclusive(ctx context.Context, name, token string) (*Lock, error) {
	_, t, err := c.findByToken(ctx, name, token)
	if err != nil {
		return nil, err
	}
	r := &transport.Request{Method: "PATCH", Path: lockPath(name, ""), Token: token, Key: c.transport.NewKey(), Claim: map[string]any{"adopt": true}}
	g := new(grant)
	if _, err := c.send(ctx, r, g); err != nil {
		return nil, asLoss(name, err)
	}
	t.ttl, t.isStatic, t.renews = transport.FromMillis(g.TTL), g.TTL == 0, true
	l := newLease(ctx, c, g, t, r.Key.Created())
	l.mayHaveDelay = true
	if err := l.renewIfOld(ctx, false); err != nil {
		return nil, asLoss(name, err)
	}
	return l.start()
}

// Adopt is like [Client.AdoptExclusive], but keeps the token and the fencing
// token, and works with servers of any version. If two processes adopt one
// token, both hold the lock, and neither is told. The first process must neither
// rely on the lock any longer nor release it.
//
// Adopt refuses a lock with ttl=connection, which ends without notice when its
// connection closes. Ruling that out takes 4 seconds if the ttl is 10 seconds.
func (c *Client) Adopt(ctx context.Context, name, token string) (*Lock, error) {
	sent := c.now()
	g, t, err := c.findByToken(ctx, name, token)
	if err != nil {
		return nil, err
	}
	l := newLease(ctx, c, g, t, sent)
	l.mayHaveDelay = true
	switch err := l.takeOverRenewals(ctx); {
	case err == nil:
		l.isStatic, l.renews = false, true
	case hasCode(err, "not-held"):
		return nil, l.lost(err)
	case !hasCode(err, "not-leased"):
		return nil, err
	}
	return l.start()
}

// findByToken returns a grant with its mode. Its ttl is unknown, so its terms are
// those of a static lock.
func (c *Client) findByToken(ctx context.Context, name, token string) (*grant, *terms, error) {
	if err := checkNames(name); err != nil {
		return nil, nil, err
	}
	var state struct {
		grant
		Held    bool
		Mode    string
		Permits int
	}
	verify := &transport.Request{Method: "POST", Path: lockPath(name, ":verify"), Token: token}
	if _, err := c.send(ctx, verify, &state); err != nil {
		return nil, nil, err
	}
	if !state.Held {
		return nil, nil, lossOf(state.Lock, errors.New("it had ended before its adoption"))
	}
	state.Token = token
	t := &terms{isStatic: true, isSemaphore: state.Permits > 0, permits: state.Permits, modes: map[string]string{name: state.Mode}}
	return &state.grant, t, nil
}

// takeOverRenewals renews an adopted lease, and fails if a server renews it too.
func (l *lease) takeOverRenewals(ctx context.Context) error {
	if err := l.renew(ctx, l.client.transport.Patience()); err != nil || l.ttl != connectionTTL {
		return err
	}
	before := l.renewals
	transport.Sleep(ctx, connectionTTL*2/5)
	if err := l.renew(ctx, l.client.transport.Patience()); err != nil || l.renewals == before+1 {
		return err
	}
	return fmt.Errorf("tenure: %s cannot be adopted, because another process renews it: "+
		"take it without ttl=connection, and close its first client before the adoption", l.name)
}

// An OwnedLock is a grant that was found by its [Owner]. The client neither renews
// nor releases it by itself. Its methods never affect a later grant of the owner.
type OwnedLock struct {
	client      *Client
	name, owner string
	fence       uint64
}

// FindOwned returns the grant by which an [Owner] of this client's user holds a
// lock. If the owner does not hold it, ok is false and err is nil.
func (c *Client) FindOwned(ctx context.Context, name, owner string) (lock *OwnedLock, ok bool, err error) {
	if err := checkNames(name); err != nil {
		return nil, false, err
	}
	var found struct {
		Held  bool
		Fence uint64
	}
	r := &transport.Request{Method: "POST", Path: lockPath(name, ":verify"), Body: map[string]string{"owner": owner}}
	if _, err := c.send(ctx, r, &found); err != nil || !found.Held {
		return nil, false, err
	}
	return &OwnedLock{client: c, name: name, owner: owner, fence: found.Fence}, true, nil
}

// Fence returns the fencing token.
func (o *OwnedLock) Fence() uint64 { return o.fence }

// Verify reports whether the grant still holds the lock.
func (o *OwnedLock) Verify(ctx context.Context) (bool, error) {
	return o.client.Verify(ctx, o.name, o.fence)
}

// Renew restarts the lease with a new ttl, or with its own if ttl is 0. It returns
// how long the lock lasts at least, which is less than the ttl if an operator has
// revoked it. It fails with [ErrLost] if the grant has ended.
func (o *OwnedLock) Renew(ctx context.Context, ttl time.Duration) (time.Duration, error) {
	body := map[string]string{"owner": o.owner}
	if ttl != 0 {
		body["ttl"] = transport.Millis(ttl)
	}
	return o.restart(ctx, o.request("PATCH", body))
}

// Shorten is like [OwnedLock.Renew], but the lease may end earlier than before.
func (o *OwnedLock) Shorten(ctx context.Context, ttl time.Duration) (time.Duration, error) {
	r := o.request("PATCH", map[string]any{"owner": o.owner, "ttl": transport.Millis(ttl), "shorten": true})
	r.Key = o.client.transport.NewKey()
	return o.restart(ctx, r)
}

func (o *OwnedLock) restart(ctx context.Context, r *transport.Request) (time.Duration, error) {
	var renewed renewal
	if _, err := o.client.send(ctx, r, &renewed); err != nil {
		return 0, asLoss(o.name, err)
	}
	return renewed.length(), nil
}

// Release frees the lock. It also succeeds if the grant has ended.
func (o *OwnedLock) Release(ctx context.Context) error {
	return o.client.call(ctx, o.request("DELETE", map[string]string{"owner": o.owner}), nil)
}

func (o *OwnedLock) request(method string, body any) *transport.Request {
	return &transport.Request{Method: method, Path: lockPath(o.name, ""), Body: body, IfMatch: o.fence}
}
