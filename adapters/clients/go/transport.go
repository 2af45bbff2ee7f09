package tenure

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// forever is longer than any program runs, and can still be added to a time.
	forever = 100 * 365 * 24 * time.Hour
	// cleanupWait is how long a program waits for a cleanup, which then goes on
	// in the background for up to cleanupPatience.
	cleanupWait     = time.Second
	cleanupPatience = time.Minute
	maxWarnings     = 1000
)

// A transport has what all requests of a client share.
type transport struct {
	servers     []*server // the configured ones
	owner       *owner
	apiKey      func() string
	patience    time.Duration
	log         *slog.Logger
	traceparent func(context.Context) string
	now         func() time.Duration // all times in this package are of this clock
	life        context.Context      // ends when the client is closed
	endLife     context.CancelFunc

	preferred atomic.Int64  // the server that answered last, unless it has failed since
	index     atomic.Uint64 // the Lock-Index of the last answer
	rawIndex  atomic.Uint64 // the same for raw requests, which may concern a group with another log
	latency   atomic.Int64  // how long the last answered attempt took

	mu     sync.Mutex
	warned map[string]bool
}

// A request is what all its attempts have in common.
type request struct {
	method, path  string
	body          any
	token         string
	key           key
	claim         *claim        // not nil for a claim, which then has the body
	patience      time.Duration // if not the client's
	timeout       time.Duration // the first timeout, if it is shorter than usual
	poll          time.Duration // how long a server may hold a long poll
	acceptsTicket bool          // 202 is an answer
	isRenewal     bool
	isRaw         bool // the program wrote it, so it may concern another zone, or the group that the client names
	outlivesClose bool // it goes on after the client is closed

	wasSent atomic.Bool // a server may have received an attempt
}

// A key is an Idempotency-Key, with which a change takes effect once.
type key struct {
	text    string
	created time.Duration
}

func newTransport(config Config) (*transport, error) {
	if len(config.URLs) == 0 {
		return nil, errors.New("the list of URLs names no server")
	}
	if config.Patience < 0 {
		return nil, errors.New("the patience must not be negative")
	}
	tlsConfig, err := newTLSConfig(config.CA)
	if err != nil {
		return nil, err
	}
	t := &transport{
		patience:    min(config.Patience, forever),
		log:         config.Logger,
		traceparent: config.Traceparent,
		now:         uptime,
		warned:      map[string]bool{},
	}
	t.owner = &owner{t: t, tlsConfig: tlsConfig}
	if t.apiKey, err = newAPIKey(config.APIKey); err != nil {
		return nil, err
	}
	for _, text := range config.URLs {
		a, err := parseAddress(text, config.CA != "", config.isNative)
		if err != nil {
			return nil, err
		}
		t.servers = append(t.servers, newServer(a, tlsConfig))
	}
	t.life, t.endLife = context.WithCancel(context.Background())
	return t, nil
}

func (t *transport) close() {
	t.endLife()
	for _, s := range t.servers {
		s.close()
	}
	t.owner.close()
}

// noteServed takes note of the server that told the outcome of a request.
func (t *transport) noteServed(s *server) {
	t.owner.noteServed(s)
	if !s.isLearned() {
		t.preferred.Store(int64(slices.Index(t.servers, s)))
	}
}

func (t *transport) newKey() key {
	return key{rand.Text(), t.now()}
}

// header returns the header fields that all requests have.
func (t *transport) header() http.Header {
	header := http.Header{}
	if key := t.apiKey(); key != "" {
		header.Set("Authorization", "Bearer "+key)
	}
	return header
}

// noteIndex remembers and returns the Lock-Index of a response, or returns 0.
func noteIndex(last *atomic.Uint64, res *response) uint64 {
	index, err := strconv.ParseUint(res.header.Get("Lock-Index"), 10, 64)
	if err != nil {
		return 0
	}
	last.Store(index)
	return index
}

// send repeats a request until a server knows its outcome, and decodes the
// answer into result, unless that is nil.
func (t *transport) send(ctx context.Context, r *request, result any) (*answer, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil) // closes the attempts that are still open
	if !r.outlivesClose {
		if t.life.Err() != nil {
			return nil, ErrClosed
		}
		defer context.AfterFunc(t.life, func() { cancel(ErrClosed) })()
	}
	a, err := newCall(t, r).do(ctx)
	if err != nil || result == nil {
		return a, err
	}
	if err := json.Unmarshal(a.body, result); err != nil {
		return nil, fmt.Errorf("tenure: decoding the answer: %w", err)
	}
	return a, nil
}

// cleanUp runs a task that must not depend on the caller's context. It waits
// for it briefly, so that a program that is about to exit leaves nothing behind.
func (t *transport) cleanUp(ctx context.Context, task func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupPatience)
	go func() {
		defer cancel()
		if err := task(ctx); err != nil {
			t.log.DebugContext(ctx, "tenure: cleanup ended", "error", err)
		}
	}()
	sleep(ctx, cleanupWait)
}

// isNewWarning reports whether a warning about this has not been logged before.
func (t *transport) isNewWarning(about string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := !t.warned[about]
	if isNew && len(t.warned) == maxWarnings {
		clear(t.warned)
	}
	t.warned[about] = true
	return isNew
}

// logAside logs without waiting for the handler, which may block in an outage.
// That must delay neither a renewal nor the news of a loss.
func (t *transport) logAside(ctx context.Context, level slog.Level, message string, args ...any) {
	go t.log.Log(ctx, level, message, args...)
}

// sleep returns after d, or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// millis writes a duration for a server. It rounds up, so that only 0 is "0ms".
func millis(d time.Duration) string {
	return fmt.Sprintf("%dms", (min(d, forever)+time.Millisecond-1)/time.Millisecond)
}

func fromMillis(ms int64) time.Duration {
	return time.Duration(ms) * time.Millisecond
}
