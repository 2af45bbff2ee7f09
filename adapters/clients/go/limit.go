package tenure

import (
	"context"
	"math"
	"strconv"
	"strings"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// Unlimited removes the bound in [Client.SetLimit] and [Attempts].
const Unlimited = math.MaxInt

// Admit waits for permits of all limits that apply to a job with these pairs.
// It holds them like a lock. To take a lock as well, use the option [Limits].
func (c *Client) Admit(ctx context.Context, pairs Pairs, options ...Option) (*Lock, error) {
	return c.lockUnnamed(ctx, append([]Option{Limits(pairs)}, options...))
}

// SetLimit adds a limit, or changes its maximum. The group names the pairs that
// it applies to: `user, kind="build"` allows max builds at once for each user.
// The name of an override is "LIMIT/OVERRIDE".
func (c *Client) SetLimit(ctx context.Context, name, group string, max int) error {
	return c.call(ctx, &transport.Request{Method: "PUT", Path: limitPath(name), Body: map[string]string{"group": group, "max": count(max)}}, nil)
}

// RemoveLimit removes a limit or an override.
func (c *Client) RemoveLimit(ctx context.Context, name string) error {
	return c.call(ctx, &transport.Request{Method: "DELETE", Path: limitPath(name)}, nil)
}

func limitPath(name string) string {
	if limit, override, ok := strings.Cut(name, "/"); ok {
		return "/limits/-/overrides/-?name=" + escape(limit) + "&name=" + escape(override)
	}
	return "/limits/-?name=" + escape(name)
}

func count(n int) string {
	if n == Unlimited {
		return "none"
	}
	return strconv.Itoa(n)
}
