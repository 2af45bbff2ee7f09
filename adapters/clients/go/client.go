// Package tenure is the client of Tenure, a distributed lock service.
//
// A [Client] takes locks, permits of limits, items of work queues and the lead
// of elections. Each of these is a [Lock], which the client renews in the
// background. Do the work under [Lock.Context], which ends before another
// client can have the lock:
//
//	lock, err := c.Lock(ctx, "deploy/prod", tenure.TTL(30*time.Second))
//	if err != nil {
//		return err
//	}
//	defer lock.Release(ctx)
//	return deploy(lock.Context(), lock.Fence())
//
// If a server fails, the client repeats the request at another one, and it
// still takes effect only once.
package tenure

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// A Client talks to one cluster. It is safe for concurrent use, and a program
// usually needs only one.
type Client struct {
	*transport
	holder string
	root   string // the path of the zone
	leases leases
}

// New returns a client. It checks the configuration, but connects only when
// the client is used.
func New(config Config) (*Client, error) {
	config = config.withDefaults()
	t, err := newTransport(config)
	if err != nil {
		return nil, fmt.Errorf("tenure: %w", err)
	}
	c := &Client{transport: t, holder: config.Holder, root: "/v1"}
	if config.Zone != "" {
		c.root += "/zones/" + escape(config.Zone)
	}
	return c, nil
}

// Close ends all waits with [ErrClosed], and closes the connections.
//
// Locks with a ttl count as lost, so their contexts end. Neither Close nor a
// later [Lock.Release] frees them: they end with their ttl, unless another
// client adopts them. Static locks stay held, and can still be released.
func (c *Client) Close() error {
	c.close()
	for _, l := range c.leases.all() {
		l.check()
	}
	return nil
}

// Request sends any request of the HTTP API, with the client's API key and
// retries. The path is escaped already, and may have a query, as in
// "/v1/locks?prefix=deploy/". The client's zone is not added to it.
//
// Unless they are nil, body is sent as JSON, and the answer is decoded into
// result. Request renews nothing, and suits neither requests that wait nor
// answers that are not JSON.
func (c *Client) Request(ctx context.Context, method, path string, body, result any) error {
	if !strings.HasPrefix(path, "/") || strings.ContainsAny(path, " #") {
		return fmt.Errorf("tenure: the path %q must begin with a slash and be escaped, like /v1/locks?prefix=a%%20b", path)
	}
	return c.call(ctx, &request{method: strings.ToUpper(method), path: path, body: body, acceptsTicket: true, isRaw: true}, result)
}

// call sends a request that does not wait. It gives a change its key.
func (c *Client) call(ctx context.Context, r *request, result any) error {
	if r.method != "GET" {
		r.key = c.newKey()
	}
	_, err := c.send(ctx, r, result)
	return err
}

// lockPath returns the address of a lock.
func (c *Client) lockPath(name string) string {
	return c.root + "/locks/" + escape(nameText(name))
}

// Proxies would remove the paths . and .., and a server would read a Redis hash
// tag, as in {tenant}:7, as pairs.
var needsQuotes = regexp.MustCompile(`^(\.\.?$|\{[^=:"'}\s]+\})`)

// nameText returns the name of a lock in Tenure's syntax.
func nameText(name string) string {
	if needsQuotes.MatchString(name) {
		return Quote(name)
	}
	return name
}

// escape encodes text for a path or a query. Unlike [url.PathEscape], it also
// encodes the colon, which would begin a verb.
func escape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}
