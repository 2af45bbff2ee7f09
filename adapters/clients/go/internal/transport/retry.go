package transport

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

const (
	// FirstTimeout is how long an attempt usually waits for its answer.
	FirstTimeout = 2 * time.Second
	maxTimeout   = 20 * time.Second
	// minSilence is the least time that a short deadline leaves to the first server.
	minSilence = time.Second
	firstPause = 50 * time.Millisecond
	// MaxPause is the longest pause after a round through all servers.
	MaxPause = 500 * time.Millisecond
	// The servers remember a key for 60 s, and an attempt takes effect within 10 s.
	maxKeyAge = 49 * time.Second
)

// A call sends one request to one server after another.
type call struct {
	t *Transport
	r *Request

	created   time.Duration
	patience  time.Duration
	deadline  time.Duration // when the patience ends
	silence   time.Duration // how long a silent server may take, if there is another
	askAgain  time.Duration // how long a server holds one attempt of a waiting claim
	olderWait time.Duration // the timeout of such an attempt at a server that lacks ask_again
	doublings int           // of the timeout
	pause     time.Duration // after this round
	round     round
	pace      pace
	failures  map[*server]error // the last one of each configured server
	// It has left an attempt for a server that was found. It does so only once,
	// since one that fails requests would leave a slow server no time to answer.
	hasLeft bool

	hasBegun        bool                  // it has asked for a turn
	isWaiting       bool                  // at a healthy server, on a connection of its own, so it needs no turn
	needsConfigured bool                  // the last failure was that of a learned server
	turn            atomic.Pointer[turns] // of which it has one, or nil
}

// A round has one attempt at each configured server.
type round struct {
	tried      []*server
	hadTimeout bool
	asked      time.Duration // the longest pause that a server asked for
}

type attemptFunc func(ctx context.Context, s *server, index uint64) (*Answer, error)

func newCall(ctx context.Context, t *Transport, r *Request) *call {
	c := &call{t: t, r: r, created: t.Now(), pause: firstPause, failures: map[*server]error{}}
	c.patience = cmp.Or(r.Patience, t.Patience())
	c.deadline, c.silence = t.Now()+c.patience, c.patience/3
	share := maxWait // of the program's timeout
	if deadline, ok := ctx.Deadline(); ok {
		share = max(time.Until(deadline)/3, minSilence)
	}
	c.silence, c.askAgain = min(c.silence, share), min(FirstTimeout, share)
	c.olderWait = min(max(min(share, (r.WaitsUntil-t.Now())/3), FirstTimeout), maxTimeout)
	return c
}

func (c *call) do(ctx context.Context) (*Answer, error) {
	if c.r.IsRenewal {
		return c.runOverlapping(ctx)
	}
	return c.run(ctx, c.attemptUntilFound)
}

// attemptUntilFound does not wait again for a silent server, once another is found.
func (c *call) attemptUntilFound(ctx context.Context, s *server, index uint64) (*Answer, error) {
	if c.failures[s] != errTimeout || c.hasLeft {
		return c.attempt(ctx, s, index)
	}
	found := c.t.nextFound()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-found:
		case <-ctx.Done():
		}
		cancel(errTimeout)
	}()
	a, err := c.attempt(ctx, s, index)
	if a == nil && context.Cause(ctx) == errTimeout {
		c.hasLeft, err = true, errTimeout
	}
	return a, err
}

func (c *call) firstTimeout() time.Duration {
	usual := min(cmp.Or(c.r.Timeout, FirstTimeout), FirstTimeout)
	if len(c.t.configured()) > 1 || c.t.owner.hasHosts() || c.t.members.hasHosts() { // a silent one must leave time for the next
		usual = min(usual, c.silence)
	}
	return min(max(usual, 2*c.t.Latency()), maxTimeout)
}

func (c *call) timeout() time.Duration {
	return min(c.firstTimeout()<<c.doublings, maxTimeout)
}

func (c *call) run(ctx context.Context, attempt attemptFunc) (*Answer, error) {
	defer c.endTurn()
	for s := c.nextServer(ctx); ; {
		if c.endTurn(); !c.isWaiting && c.takeTurn(ctx) {
			s = c.nextServer(ctx) // others may have failed there meanwhile
		}
		// Before the clock: an index from after a long pause would let a late copy pass.
		index := c.index().Load()
		if ctx.Err() != nil {
			return nil, ContextError(ctx)
		}
		if c.isOver() {
			return nil, c.unavailable()
		}
		var a *Answer
		var err error
		if s.ip != "" {
			a, err = attempt(ctx, s, index)
		} else if err = s.host.awaitLookup(ctx, min(c.timeout(), c.deadline-c.t.Now())); err == nil {
			s = c.nextConfigured(ctx)
			continue
		}
		switch {
		case err == nil || c.isFinal(err):
			c.t.noteServed(s)
			return a, err
		case ctx.Err() != nil:
			if !c.pace.isSlow() { // in a long attempt, a healthy server is silent too
				c.t.noteInterruption(s)
			}
			continue
		case err == errAskAgain:
			c.followSuggestion(ctx, a)
			if c.continueWait(s); c.isOver() {
				c.failures[s] = errStillWaiting
			}
			continue
		case err == errRepeat, hasCode(err, "late") && c.index().Load() != index:
			continue
		}
		c.noteFailure(ctx, s, a, err)
		if c.r.triesOnce {
			return nil, c.unavailable()
		}
		if err := c.lastingFailure(); err != nil && !s.isLearned() { // the configured servers decide how the call fails
			return nil, err
		}
		c.endTurn() // before the pause
		s = c.nextServer(ctx)
	}
}

// nextServer gives the configured servers at least every second attempt.
func (c *call) nextServer(ctx context.Context) *server {
	next := c.nextConfigured(ctx)
	if c.needsConfigured {
		return next
	}
	return cmp.Or(c.learnedServer(), next)
}

// nextConfigured returns a server that has not failed in this round. If all have,
// it pauses and begins the next round.
func (c *call) nextConfigured(ctx context.Context) *server {
	for _, s := range c.t.configured() {
		if !slices.Contains(c.round.tried, s) {
			return s
		}
	}
	if c.round.hadTimeout && c.timeout() < maxTimeout {
		c.doublings++
	}
	pause := max(c.pause/2+rand.N(c.pause/2), min(c.round.asked, c.timeout()))
	Sleep(ctx, min(pause, c.deadline-c.t.Now()))
	c.pause, c.round = min(2*c.pause, MaxPause), round{}
	return c.t.configured()[0]
}

func (c *call) learnedServer() *server {
	if c.r.isAbsolute() {
		return c.t.members.server()
	}
	return cmp.Or(c.t.owner.server(), c.t.members.server())
}

func (c *call) noteFailure(ctx context.Context, s *server, a *Answer, err error) {
	c.log(ctx, slog.LevelDebug, "tenure: attempt failed", "server", s.String(), "method", c.r.Method, "path", c.r.Path, "error", err)
	if err == errTimeout {
		c.round.hadTimeout = true
		s.suspect()
	}
	if a != nil {
		c.round.asked = max(c.round.asked, a.retryAfter)
	}
	c.t.noteFailure(s)
	c.pace.noteFailure(c.t.Now())
	c.isWaiting, c.needsConfigured = false, s.isLearned()
	c.silence = c.patience / 3 // on a slow network, the next attempt needs all that is left of a deadline
	if s.isLearned() {
		return
	}
	c.round.tried = append(c.round.tried, s)
	// An attempt that the end of the patience cuts short says less about the server than the one before it.
	if err != errTimeout || !c.isOver() || c.failures[s] == nil {
		c.failures[s] = err
	}
}

func (c *call) index() *atomic.Uint64 {
	if c.r.isAbsolute() {
		return &c.t.rawIndex
	}
	return &c.t.index
}

func (c *call) log(ctx context.Context, level slog.Level, message string, args ...any) {
	if c.r.IsRenewal {
		c.t.LogAside(ctx, level, message, args...)
	} else {
		c.t.options.Log.Log(ctx, level, message, args...)
	}
}

// isOver reports whether the call may send no further attempt.
func (c *call) isOver() bool {
	needsYoungKey := c.r.Key.text != "" && c.r.Claim == nil && !c.r.isWithdrawal
	return c.t.Now() >= c.deadline || needsYoungKey && c.t.IsOld(c.r.Key)
}

// lastingFailure returns the outcome of a call that no further round would change, or nil.
func (c *call) lastingFailure() error {
	failures := c.tellingFailures()
	if at := slices.IndexFunc(failures, isUnauthenticated); at >= 0 && !slices.Contains(failures, nil) {
		return failures[at] // no other server has accepted the API key
	}
	// If the settings have worked, an untrusted server has probably got a former address of
	// the cluster, which a member or the next lookup may still reach.
	mayHaveMoved := c.t.lastServed.Load() != 0 && slices.ContainsFunc(failures, isUntrusted)
	if all(failures, isPermanent) && !mayHaveMoved && !c.r.IsRenewal {
		return c.unavailable()
	}
	return nil
}

// tellingFailures returns the last failure of each configured server, or nil if it has none.
// Of a name it leaves out unreachable addresses, such as ::1, if another was reached.
func (c *call) tellingFailures() (telling []error) {
	for _, h := range c.t.hosts {
		var failures []error
		for _, s := range h.servers() {
			failures = append(failures, c.failures[s])
		}
		if !all(failures, isUnreachable) {
			failures = slices.DeleteFunc(failures, isUnreachable)
		}
		telling = append(telling, failures...)
	}
	return telling
}

func all(failures []error, like func(error) bool) bool {
	return !slices.ContainsFunc(failures, func(err error) bool { return !like(err) })
}

func (c *call) unavailable() error {
	var reasons []string
	for s, err := range c.failures {
		reasons = append(reasons, fmt.Sprintf("%v: %v", s, err))
	}
	slices.Sort(reasons)
	if c.t.ignoresHTTPSProxy && slices.ContainsFunc(c.tellingFailures(), mayNeedProxy) {
		reasons = append(reasons, "HTTPS_PROXY is set but ignored: to use it, set TENURE_PROXY=env")
	}
	summary := "no server served the request"
	switch failures := c.tellingFailures(); {
	case all(failures, isRefused) && c.t.proxy == nil:
		summary = "no server listens (set Config.URLs, TENURE_ENDPOINTS or TENURE_URLS, or run `tenure serve --dev`)"
	case all(failures, isForAnotherHost):
		summary = "no server's certificate names the host in its URL (use a host that it names)"
	case all(failures, isUntrusted):
		summary = "no server has a trusted certificate (check the API key, and Config.CA or TENURE_CA)"
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, strings.Join(append([]string{summary}, reasons...), "; "))
}
