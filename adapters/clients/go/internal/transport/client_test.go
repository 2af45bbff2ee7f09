package transport

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

var (
	ctx    = context.Background()
	served = OK(Granted)
)

// A client is a transport whose clock a test can advance.
type client struct {
	*Transport
	slept atomic.Int64
}

func newClient(t *testing.T, arguments settings.Arguments, options Options) *client {
	arguments.IgnoreEnv = true
	return clientWith(t, Must(settings.Load(arguments)), options)
}

func clientWith(t *testing.T, s *settings.Settings, options Options) *client {
	options.Patience, options.Log = cmp.Or(options.Patience, 30*time.Second), cmp.Or(options.Log, slog.New(slog.DiscardHandler))
	c := &client{Transport: Must(New(s, options))}
	c.Now = func() time.Duration { return uptime() + time.Duration(c.slept.Load()) }
	t.Cleanup(func() { c.Close(0) })
	return c
}

func clientOf(t *testing.T, patience time.Duration, mocks ...*Mock) *client {
	arguments := settings.Arguments{Discovery: new(bool)}
	for _, m := range mocks {
		arguments.URLs = append(arguments.URLs, m.URL)
	}
	return newClient(t, arguments, Options{Patience: patience})
}

// suspend advances the clock but no timer, as a suspend of the machine does.
func (c *client) suspend(d time.Duration) { c.slept.Add(int64(d)) }

func (c *client) do(ctx context.Context, r *Request) error {
	_, err := c.Send(ctx, r, nil)
	return err
}

func (c *client) push() error {
	return c.do(ctx, &Request{Method: "POST", Path: "/queues/-/items?name=q", Key: c.NewKey()})
}

func (c *client) raw() error {
	return c.do(ctx, &Request{Method: "GET", Path: "/v1/config", IsRaw: true})
}

// renew sends a renewal with this first timeout.
func (c *client) renew(timeout time.Duration) error {
	return c.do(ctx, &Request{Method: "PATCH", Path: "/locks/-?name=a", IsRenewal: true, Timeout: timeout, Patience: 50 * timeout})
}

func (c *client) newClaim() *Request {
	return &Request{Method: "POST", Path: "/locks/-?name=a", Key: c.NewKey(), Claim: map[string]any{}, WaitsUntil: c.Now() + Forever}
}

func (c *client) wait(ctx context.Context) error { return c.do(ctx, c.newClaim()) }
