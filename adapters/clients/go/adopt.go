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

// Adopt takes over a lock by the [Lock.Name] and [Lock.Token] that another
// process got, and renews it unless it is static. It fails with [ErrLost] if
// the lock has ended. The other process must neither rely on the lock any
// longer nor release it.
//
// Adopt refuses a lock with ttl=connection, which ends without notice when its
// connection closes. Ruling that out takes 4 seconds if the ttl is 10 seconds.
func (c *Client) Adopt(ctx context.Context, name, token string) (*Lock, error) {
	if err := checkNames(name); err != nil {
		return nil, err
	}
	var state struct {
		grant
		Held    bool
		Mode    string
		Permits int
	}
	verify := &transport.Request{Method: "POST", Path: c.lockPath(name) + ":verify", Token: token}
	a, err := c.send(ctx, verify, &state)
	if err != nil {
		return nil, err
	}
	state.Token = token
	t := &terms{isStatic: true, isSemaphore: state.Permits > 0, permits: state.Permits, modes: map[string]string{name: state.Mode}}
	l := newLease(ctx, c, &state.grant, t, a.Sent)
	l.mayHaveDelay = true
	if !state.Held {
		return nil, l.lost(errors.New("it had ended before its adoption"))
	}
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
