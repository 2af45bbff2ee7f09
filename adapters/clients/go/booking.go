package tenure

import (
	"context"
	"errors"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// A Booking has a Ticket and a Position if it was queued, and otherwise a Name and a Fence.
type Booking struct {
	Name     string `json:"lock"`
	Fence    uint64 `json:"fence"`
	Ticket   string `json:"ticket"`
	Position int    `json:"position"`
}

// Queued reports whether the booking had to wait.
func (b Booking) Queued() bool { return b.Fence == 0 }

// BookWhenFree books a lock for an [Owner], and returns at once. If the lock is held,
// the booking waits without this program, for its [Wait] or 30 days. Nothing renews
// it. After [ErrUnavailable] or the end of the context, it may exist.
func (c *Client) BookWhenFree(ctx context.Context, name, owner string, ttl time.Duration, options ...Option) (Booking, error) {
	if err := checkNames(name); err != nil {
		return Booking{}, err
	}
	return c.book(ctx, lockPath(name, ""), append([]Option{Owner(owner), TTL(ttl)}, options...))
}

// BookFromPool is like [Client.BookWhenFree], for one of the locks whose labels match.
func (c *Client) BookFromPool(ctx context.Context, labels, owner string, ttl time.Duration, options ...Option) (Booking, error) {
	return c.book(ctx, "/locks", append([]Option{Owner(owner), TTL(ttl), field("any", "first"), field("labels", labels)}, options...))
}

func (c *Client) book(ctx context.Context, path string, options []Option) (booking Booking, _ error) {
	t, err := newTerms(append(options, field("detached", true)))
	if err != nil {
		return booking, err
	}
	if t.atLeast > 0 {
		return booking, errors.New("tenure: a booking cannot have a minimum time: leave out AtLeast")
	}
	if t.releasesOnExit {
		return booking, errors.New("tenure: a booking outlives its process: leave out ReleaseOnExit")
	}
	if t.wait < forever {
		t.fields["wait"] = transport.Millis(t.wait)
	}
	err = c.call(ctx, &transport.Request{Method: "POST", Path: path, Body: t.body(c.holder), IsBooking: true}, &booking)
	return booking, err
}

// CancelBooking ends a booking of [Client.BookWhenFree], even if it has begun. It
// reports whether there was one.
func (c *Client) CancelBooking(ctx context.Context, name, owner string) (bool, error) {
	if err := checkNames(name); err != nil {
		return false, err
	}
	return c.cancelBooking(ctx, map[string]string{"owner": owner, "lock": name})
}

// CancelPoolBooking does the same for a booking of [Client.BookFromPool] with these labels.
func (c *Client) CancelPoolBooking(ctx context.Context, labels, owner string) (bool, error) {
	return c.cancelBooking(ctx, map[string]string{"owner": owner, "labels": labels})
}

func (c *Client) cancelBooking(ctx context.Context, body map[string]string) (bool, error) {
	var ended struct{ Cancelled, Released bool }
	err := c.call(ctx, &transport.Request{Method: "DELETE", Path: "/bookings", Body: body}, &ended)
	return ended.Cancelled || ended.Released, err
}
