package tenure

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// pollTime is how long a watch waits for events. It then reads the lock again,
// since its server may be cut off.
const pollTime = 5 * time.Second

// A State describes a lock at one moment. It does not prove that the program
// holds the lock: only [Lock.Err] does.
type State struct {
	Holders []Holder
	Waiting int    // the number of claims in its queue
	Delayed bool   // it has no holder, but its lock delay keeps claims out
	Value   string // the text that was last written on it

	writer uint64 // the fencing token of the holder that wrote the value
}

// A Holder is a client that has a lock.
type Holder struct {
	Name    string `json:"holder"`
	Fence   uint64 `json:"fence"`
	Mode    string `json:"mode"`    // such as "exclusive" or "shared"
	Permits int    `json:"permits"` // of a semaphore
}

// Locked reports whether any client holds the lock.
func (s State) Locked() bool { return len(s.Holders) > 0 }

// Inspect returns the state of a lock.
func (c *Client) Inspect(ctx context.Context, name string) (State, error) {
	state, _, err := c.inspect(ctx, name)
	return state, err
}

// Verify reports whether the grant with this fencing token holds a lock. The
// grant may end while the answer is on its way.
func (c *Client) Verify(ctx context.Context, name string, fence uint64) (bool, error) {
	found, err := c.verify(ctx, name, fence)
	return found.Held, err
}

// VerifyUnlessRevoked is like [Client.Verify], but false if an operator has revoked
// the grant. Servers before version 0.4 do not tell that.
func (c *Client) VerifyUnlessRevoked(ctx context.Context, name string, fence uint64) (bool, error) {
	found, err := c.verify(ctx, name, fence)
	return found.Held && found.Revoked == nil, err
}

type verdict struct {
	Held    bool
	Revoked *int64 `json:"revoked_ms"`
}

func (c *Client) verify(ctx context.Context, name string, fence uint64) (found verdict, _ error) {
	if err := checkNames(name); err != nil {
		return found, err
	}
	r := &transport.Request{Method: "POST", Path: lockPath(name, ":verify"), Body: map[string]uint64{"fence": fence}}
	_, err := c.send(ctx, r, &found)
	return found, err
}

// Watch yields the state of a lock, and then each change. It may skip a brief
// state. It ends after it has yielded an error, such as that of ctx.
func (c *Client) Watch(ctx context.Context, name string) iter.Seq2[State, error] {
	return watch(ctx, c, name, func(s State) State { return s })
}

func (c *Client) inspect(ctx context.Context, name string) (_ State, index uint64, _ error) {
	if err := checkNames(name); err != nil {
		return State{}, 0, err
	}
	var body struct {
		State   string
		Holders []Holder
		Waiting int
		Written struct {
			Value string
			Fence uint64
		}
	}
	a, err := c.send(ctx, &transport.Request{Method: "GET", Path: lockPath(name, "")}, &body)
	if err != nil {
		return State{}, 0, err
	}
	return State{body.Holders, body.Waiting, body.State == "delayed", body.Written.Value, body.Written.Fence}, a.Index, nil
}

// watch yields a view of a lock's state whenever that view changes.
func watch[T any](ctx context.Context, c *Client, name string, view func(State) T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var last, none T
		for isFirst := true; ; isFirst = false {
			state, index, err := c.inspect(ctx, name)
			if err != nil {
				yield(none, err)
				return
			}
			next := view(state)
			if (isFirst || !reflect.DeepEqual(next, last)) && !yield(next, nil) {
				return
			}
			last = next
			if err := c.awaitEvent(ctx, name, index); err != nil {
				yield(none, err)
				return
			}
		}
	}
}

// awaitEvent returns when a lock may have changed since a position in the log.
// Silence is normal here, so only the next read can tell an outage.
func (c *Client) awaitEvent(ctx context.Context, name string, index uint64) error {
	path := fmt.Sprintf("/events?lock=%s&since=%d&wait=%s", escape(name), index, transport.Millis(pollTime))
	r := &transport.Request{Method: "GET", Path: path, Poll: pollTime, Patience: transport.FirstTimeout}
	_, err := c.send(ctx, r, nil)
	if errors.Is(err, ErrUnavailable) {
		transport.Sleep(ctx, transport.MaxPause) // a proxy may refuse this request at once, and allow the read
		return nil
	}
	return err
}
