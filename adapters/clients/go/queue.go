package tenure

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// maxReason is how many bytes of an error's text [Item.Fail] reports.
const maxReason = 255

// An Item is a job from a work queue, with the lock of its channel. End it with
// [Item.Done] or [Item.Fail]. [Lock.Release] puts it back, and counts no attempt.
type Item struct {
	*Lock
	ID      string
	Data    []byte
	Channel string // its pairs as text, or ""
	Attempt int    // the first is 1
}

type grantedItem struct {
	Item, Channel, Data string
	DataHex             string `json:"data_hex"`
	Attempts            int
}

// A PushOption changes how [Client.Push] adds an item.
type PushOption func(fields map[string]any)

// Channel puts the item into the channel with these pairs. Workers get the
// items of one channel in order, and one at a time.
func Channel(pairs Pairs) PushOption {
	if len(pairs) == 0 {
		return pushField("channel", nil)
	}
	return pushField("channel", pairs.object())
}

// Replace updates the last item of the channel, unless a worker has it.
func Replace() PushOption { return pushField("replace", true) }

// Delay keeps the item from workers for this long.
func Delay(d time.Duration) PushOption { return pushField("delay", transport.Millis(max(d, 0))) }

// Priority makes workers with the [Order] "priority" get higher items first.
func Priority(n int) PushOption { return pushField("priority", n) }

// Attempts sets how often workers try the item: a number, or [Unlimited].
// After that it is kept as failed. Default: 10.
func Attempts(n int) PushOption { return pushField("attempts", count(n)) }

// RetryAtBack moves the item to the end of its channel after a failed attempt.
func RetryAtBack() PushOption { return pushField("retry", "back") }

func pushField(name string, value any) PushOption {
	return func(fields map[string]any) { fields[name] = value }
}

// Push adds an item of at most 16 KiB to a work queue, and returns its ID.
func (c *Client) Push(ctx context.Context, queue string, data []byte, options ...PushOption) (string, error) {
	fields := map[string]any{"data_hex": hex.EncodeToString(data)}
	for _, option := range options {
		option(fields)
	}
	var pushed struct{ Item string }
	err := c.call(ctx, &transport.Request{Method: "POST", Path: "/queues/-/items?name=" + escape(queue), Body: fields}, &pushed)
	return pushed.Item, err
}

// Take waits for the next item of a work queue.
func (c *Client) Take(ctx context.Context, queue string, options ...Option) (*Item, error) {
	t, err := newTerms(options)
	if err != nil {
		return nil, err
	}
	if t.atLeast > 0 {
		return nil, errors.New("tenure: an item cannot have a minimum time: leave out AtLeast")
	}
	lock, g, err := c.acquire(ctx, "/queues/-:take?name="+escape(queue), t)
	if err != nil {
		return nil, err
	}
	data, err := hex.AppendDecode([]byte(g.Item.Data), []byte(g.Item.DataHex)) // it has one of the two
	if err != nil {
		_ = lock.Release(ctx) // the first error says more
		return nil, fmt.Errorf("tenure: decoding the item: %w", err)
	}
	return &Item{Lock: lock, ID: g.Item.Item, Data: data, Channel: g.Item.Channel, Attempt: g.Item.Attempts}, nil
}

// Done removes the item from its queue. It fails with [ErrLost] if a worker may
// get the item again, and with [ErrReleased] after [Item.Fail] or [Lock.Release].
// After [ErrUnavailable] or the error of ctx, the item may have been removed:
// call Done again to find out.
func (i *Item) Done(ctx context.Context) error {
	return i.end(ctx, done, nil, fail)
}

// Fail reports a failed attempt, so the item is tried again later. The item
// keeps the text of reason, which may be nil. Like [Lock.Release], it does nothing
// after the item has been ended successfully, so it can be deferred.
func (i *Item) Fail(ctx context.Context, reason error) error {
	fields := map[string]any{}
	if reason != nil {
		text := reason.Error()
		fields["reason"] = strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
	}
	return i.end(ctx, fail, fields, fail)
}
