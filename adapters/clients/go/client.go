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
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

const (
	forever = transport.Forever
	// closeWait is how long Close waits for releases and withdrawals.
	closeWait = 5 * time.Second
	// cleanupWait is how long a call waits for a cleanup that goes on in the background.
	cleanupWait = time.Second
)

// Config configures a [Client]. What it leaves out comes from the environment,
// else from the login (~/.config/tenure/client.toml), else from the machine's
// /etc/tenure/client.toml. Without any address, the client talks to loopback.
type Config struct {
	// URLs are the servers' addresses: URLs, HOST:PORT with either port of a
	// server, or bare hosts. One without a scheme uses TLS, unless it is on
	// loopback, CA is empty, and the API key was issued without TLS.
	// Default: TENURE_URLS, else TENURE_ENDPOINTS.
	URLs []string

	// APIKey is a user's API key, or "@FILE". The file is read for each
	// request, so the key can be replaced while locks are held.
	// Default: TENURE_API_KEY.
	APIKey string

	// CA is the cluster's certificate authority: a file, or its PEM text. The
	// file is read for each new connection, so it can be replaced.
	// Default: TENURE_CA, else the system's authorities and the one that the
	// API key names.
	CA string

	// Zone is the zone of all locks, limits and queues.
	// Default: TENURE_ZONE, else the zone "default".
	Zone string

	// Discovery lets the client use the cluster's other members when the
	// configured addresses fail, and the group that owns its zone.
	// Default: TENURE_DISCOVERY, else [On].
	Discovery Switch

	// Proxy is a forward proxy for connections with TLS: a URL such as
	// http://USER:PASSWORD@HOST:PORT, "env" for HTTPS_PROXY and NO_PROXY, or "none".
	// Default: TENURE_PROXY, else none.
	Proxy string

	// IgnoreEnv keeps the client from reading these variables and both files.
	IgnoreEnv bool

	// IgnoreIsolation lets the client use its cluster after tenuretest.Isolate.
	IgnoreIsolation bool

	// Holder is the name that others see as the holder of the client's locks.
	// Default: the host and the process ID.
	Holder string

	// Patience is how long a request tries to reach a server before it fails
	// with [ErrUnavailable]. Default: 30 seconds.
	Patience time.Duration

	// Logger gets lost locks and the servers' warnings at level Warn, and
	// retries at level Debug. Default: [slog.Default].
	Logger *slog.Logger

	// Traceparent returns the W3C traceparent of a call's context, or "".
	// The servers' logs name the request by its trace ID. It is not called for
	// renewals.
	Traceparent func(context.Context) string
}

// A Switch is a setting that is [On] or [Off]. Its zero value leaves the default.
type Switch int

// The positions of a [Switch].
const (
	On Switch = iota + 1
	Off
)

// A Client talks to one cluster. It is safe for concurrent use, and a program
// usually needs only one.
type Client struct {
	transport *transport.Transport
	log       *slog.Logger
	holder    string
	leases    leases
}

// New returns a client. It checks the configuration, but connects only when
// the client is used.
func New(config Config) (*Client, error) {
	if config.Patience < 0 {
		return nil, errors.New("tenure: the patience must not be negative")
	}
	arguments := settings.Arguments{URLs: config.URLs, APIKey: config.APIKey, CA: config.CA, Zone: config.Zone, Proxy: config.Proxy, IgnoreEnv: config.IgnoreEnv}
	arguments.IgnoreIsolation = config.IgnoreIsolation
	if isOn := config.Discovery == On; config.Discovery != 0 {
		arguments.Discovery = &isOn
	}
	s, err := settings.Load(arguments)
	if err != nil {
		return nil, fmt.Errorf("tenure: %w", err)
	}
	c := &Client{log: cmp.Or(config.Logger, slog.Default()), holder: config.Holder}
	patience := min(cmp.Or(config.Patience, 30*time.Second), forever)
	if c.transport, err = transport.New(s, transport.Options{Patience: patience, Log: c.log, Traceparent: config.Traceparent}); err != nil {
		return nil, fmt.Errorf("tenure: %w", err)
	}
	if c.holder == "" {
		host, _ := os.Hostname() // without one, the process ID still helps
		c.holder = fmt.Sprintf("%.100s:%d", host, os.Getpid())
	}
	for _, warning := range s.Warnings {
		c.log.Warn("tenure: " + warning)
	}
	return c, nil
}

// Close ends all waits with [ErrClosed], and closes the connections. It first
// waits up to 5 seconds for releases, reports on items, and the withdrawal of
// cancelled claims. It logs what is left, and returns it as [ErrUnavailable].
//
// Locks with a ttl count as lost, so their contexts end. Neither Close nor a
// later [Lock.Release] frees them: they end with their ttl, unless another
// client adopts them. Static locks stay held, and can still be released.
func (c *Client) Close() error {
	c.transport.Shut()
	for _, l := range c.leases.all() {
		l.check()
	}
	left := c.transport.Close(closeWait)
	if len(left) == 0 {
		return nil
	}
	const maxNamed = 10
	if more := len(left) - maxNamed; more > 0 {
		left = append(left[:maxNamed], fmt.Sprintf("%d more", more))
	}
	list := strings.Join(left, "; ")
	c.log.Warn("tenure: the client was closed before a server had confirmed everything: a static lock may need `tenure force-unlock`", "left", list)
	return fmt.Errorf("%w: no server has confirmed %s", ErrUnavailable, list)
}

// Request sends any request of the HTTP API, with the client's API key and
// retries. The path is escaped already, and may have a query, as in
// "locks?prefix=deploy/", which is in the client's zone. A path with a leading
// slash, such as "/v1/cluster", is sent as it is.
//
// Unless they are nil, body is sent as JSON, and the answer is decoded into
// result. Request renews nothing, and suits neither requests that wait nor
// answers that are not JSON. Pass a lock's token as the field "token".
func (c *Client) Request(ctx context.Context, method, path string, body, result any) error {
	if err := c.transport.CheckRawPath(ctx, path); err != nil {
		return err
	}
	return c.call(ctx, &transport.Request{Method: strings.ToUpper(method), Path: path, Body: body, IsRaw: true}, result)
}

// call sends a request that does not wait. It gives a change its key.
func (c *Client) call(ctx context.Context, r *transport.Request, result any) error {
	if r.Method != "GET" {
		r.Key = c.transport.NewKey()
	}
	_, err := c.send(ctx, r, result)
	return err
}

// send returns a refusal as an [*Error].
func (c *Client) send(ctx context.Context, r *transport.Request, result any) (*transport.Answer, error) {
	a, err := c.transport.Send(ctx, r, result)
	if refusal, ok := err.(*transport.Refusal); ok {
		return nil, newError(refusal)
	}
	return a, err
}

// cleanUp runs a task that must not depend on the caller's context, and waits
// for it briefly.
func (c *Client) cleanUp(ctx context.Context, description string, task func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transport.CleanupPatience)
	end := c.transport.Begin(description)
	go func() {
		defer cancel()
		defer end()
		if err := task(ctx); err != nil {
			c.log.DebugContext(ctx, "tenure: cleanup ended", "error", err)
		}
	}()
	transport.Sleep(ctx, cleanupWait)
}

func (c *Client) now() time.Duration { return c.transport.Now() }
