package tenure

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// docs/RETRIES.md in Tenure's repository explains these numbers.
const (
	firstTimeout = 2 * time.Second
	maxTimeout   = 20 * time.Second
	firstPause   = 50 * time.Millisecond
	maxPause     = 500 * time.Millisecond
	// The servers remember a key for 60 s, and an attempt takes effect within 10 s.
	maxKeyAge = 49 * time.Second
)

// A call sends one request to one server after another.
type call struct {
	t *transport
	r *request

	patience time.Duration
	deadline time.Duration // when the patience ends
	timeout  time.Duration // of the next attempt
	pause    time.Duration // after this round
	asked    time.Duration // the longest pause that a server asked for in this round
	failures []error       // the last one of each server

	// For a waiting claim:
	connAge  time.Duration // at which its connection is replaced
	closeOld func()        // closes the connection that is being replaced
}

func newCall(t *transport, r *request) *call {
	c := &call{t: t, r: r, pause: firstPause, connAge: firstConnAge, failures: make([]error, len(t.servers))}
	c.patience = cmp.Or(r.patience, t.patience)
	c.deadline = t.now() + c.patience
	c.timeout = c.firstTimeout()
	return c
}

func (c *call) do(ctx context.Context) (*answer, error) {
	if c.r.isRenewal {
		return c.runOverlapping(ctx)
	}
	return c.run(ctx, c.attempt)
}

func (c *call) firstTimeout() time.Duration {
	usual := min(cmp.Or(c.r.timeout, firstTimeout), firstTimeout)
	if len(c.t.servers) > 1 || c.t.owner.isKnown() { // a silent one must leave time for the next
		usual = min(usual, c.patience/3)
	}
	return min(max(usual, 2*time.Duration(c.t.latency.Load())), maxTimeout)
}

func (c *call) run(ctx context.Context, attempt func(ctx context.Context, s *server, index uint64) (*answer, error)) (*answer, error) {
	count := len(c.t.servers)
	first := int(c.t.preferred.Load())
	learned := c.learnedServer()
	for turn := 0; ; {
		at := (first + turn) % count
		s := cmp.Or(learned, c.t.servers[at])
		// Before the clock: an index from after a long pause would let a late copy pass.
		index := c.index().Load()
		if ctx.Err() != nil {
			return nil, contextError(ctx)
		}
		if c.isOver() {
			return nil, c.unavailable()
		}
		a, err := attempt(ctx, s, index)
		switch {
		case err == nil || c.isFinal(err):
			c.t.noteServed(s)
			return a, err
		case ctx.Err() != nil, err == errReplace, hasCode(err, "late") && c.index().Load() != index:
			continue
		case err == errTimeout && learned == nil:
			c.timeout = min(2*c.timeout, maxTimeout)
		case a != nil:
			c.asked = max(c.asked, a.retryAfter)
		}
		c.log(ctx, slog.LevelDebug, "tenure: attempt failed",
			"server", s.String(), "method", c.r.method, "path", c.r.path, "error", err)
		c.t.owner.noteFailure(s)
		if learned != nil { // the configured servers get at least every second attempt, and decide how the call fails
			learned = nil
			continue
		}
		// An attempt that the end of the patience cuts short says less about the server than the one before it.
		if err != errTimeout || !c.isOver() || c.failures[at] == nil {
			c.failures[at] = err
		}
		c.t.preferred.CompareAndSwap(int64(at), int64((at+1)%count)) // in case the patience ends here
		if refusal := c.keyRefusal(); refusal != nil {
			return nil, refusal
		}
		if c.allFailed(isPermanent) {
			return nil, c.unavailable()
		}
		if turn++; turn%count == 0 {
			c.rest(ctx)
		}
		learned = c.learnedServer()
	}
}

func (c *call) index() *atomic.Uint64 {
	if c.r.isRaw {
		return &c.t.rawIndex
	}
	return &c.t.index
}

func (c *call) learnedServer() *server {
	if c.r.isRaw {
		return nil
	}
	return c.t.owner.server()
}

func (c *call) log(ctx context.Context, level slog.Level, message string, args ...any) {
	if c.r.isRenewal {
		c.t.logAside(ctx, level, message, args...)
	} else {
		c.t.log.Log(ctx, level, message, args...)
	}
}

// isOver reports whether the call may send no further attempt.
func (c *call) isOver() bool {
	now := c.t.now()
	isKeyOld := c.r.key.text != "" && c.r.claim == nil && now-c.r.key.created > maxKeyAge
	return now >= c.deadline || isKeyOld
}

// rest pauses after a round through all servers.
func (c *call) rest(ctx context.Context) {
	pause := max(c.pause/2+rand.N(c.pause/2), min(c.asked, c.timeout))
	sleep(ctx, min(pause, c.deadline-c.t.now()))
	c.pause, c.asked = min(2*c.pause, maxPause), 0
}

// keyRefusal returns a refusal of the API key, once no other server has accepted it.
func (c *call) keyRefusal() error {
	at := slices.IndexFunc(c.failures, isUnauthenticated)
	if at < 0 || slices.Contains(c.failures, nil) {
		return nil
	}
	return c.failures[at]
}

func (c *call) allFailed(like func(error) bool) bool {
	return !slices.ContainsFunc(c.failures, func(err error) bool { return !like(err) })
}

func (c *call) unavailable() error {
	var reasons []string
	for at, err := range c.failures {
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("%v: %v", c.t.servers[at], err))
		}
	}
	summary := "no server served the request"
	if c.allFailed(isRefused) {
		summary = "no server listens (set Config.URLs or TENURE_URLS, or run `tenure serve --dev`)"
	} else if c.allFailed(isForAnotherHost) {
		summary = "no server's certificate names the host in its URL (use a host that it names)"
	} else if c.allFailed(isUntrusted) {
		summary = "no server has a trusted certificate (check Config.CA or TENURE_CA)"
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, strings.Join(append([]string{summary}, reasons...), "; "))
}
