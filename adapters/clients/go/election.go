package tenure

import (
	"context"
	"iter"
	"net/http"
)

// A Leadership is the lock of an election's leader. Lead under its
// [Lock.Context].
type Leadership struct {
	*Lock
}

// A Leader is the leader of an election, as others see it.
type Leader struct {
	Holder string
	Fence  uint64
	Value  string // what this leader has published, or ""
}

// Campaign waits until this client leads an election. The grant publishes a
// value, such as the client's address.
func (c *Client) Campaign(ctx context.Context, name, value string, options ...Option) (*Leadership, error) {
	if value != "" {
		lock, err := c.Lock(ctx, name, append([]Option{field("value", value)}, options...)...)
		if err == nil {
			return &Leadership{lock}, nil
		}
		if refusal, ok := err.(*Error); !ok || refusal.Status != http.StatusBadRequest {
			return nil, err
		}
	}
	// A claim cannot have an empty value, nor one with limits or at servers of version 0.1.
	lock, err := c.Lock(ctx, name, options...)
	if err != nil {
		return nil, err
	}
	l := &Leadership{lock}
	if err := l.Proclaim(ctx, value); err != nil {
		c.cleanUp(ctx, l.describeEnd(), l.Resign)
		return nil, err
	}
	return l, nil
}

// Proclaim publishes another value, of at most 4 KiB.
func (l *Leadership) Proclaim(ctx context.Context, value string) error {
	if err := l.Err(); err != nil {
		return err
	}
	r := l.lease.request("POST", ":write")
	r.Key, r.Body = l.lease.client.transport.NewKey(), map[string]string{"value": value}
	if _, err := l.lease.client.send(ctx, r, nil); hasCode(err, "not-held") {
		l.lease.lose(err)
	} else if err != nil {
		return err
	}
	return l.Err()
}

// Resign gives up the lead. It is the same as [Lock.Release].
func (l *Leadership) Resign(ctx context.Context) error {
	return l.Release(ctx)
}

// Leader returns the leader of an election, or nil if there is none.
func (c *Client) Leader(ctx context.Context, name string) (*Leader, error) {
	state, err := c.Inspect(ctx, name)
	return leaderOf(state), err
}

// Observe yields the leader of an election or nil, and then each change of the
// leader or its value. It ends like [Client.Watch].
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[*Leader, error] {
	return watch(ctx, c, name, leaderOf)
}

func leaderOf(s State) *Leader {
	if !s.Locked() {
		return nil
	}
	// Of several holders of a shared lock, the one that wrote the value leads.
	for _, holder := range s.Holders {
		if holder.Fence == s.writer {
			return &Leader{Holder: holder.Name, Fence: holder.Fence, Value: s.Value}
		}
	}
	return &Leader{Holder: s.Holders[0].Name, Fence: s.Holders[0].Fence}
}
