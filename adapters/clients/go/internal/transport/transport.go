// Package transport repeats a request at one server after another, until one
// knows its outcome. docs/internals/retries.md in Tenure's repository describes the rules.
package transport

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

const (
	// Forever is longer than any program runs, and can still be added to a time.
	Forever = 100 * 365 * 24 * time.Hour
	// CleanupPatience is how long the client tries to end what no caller waits for.
	CleanupPatience = time.Minute
	maxWarnings     = 1000
)

// Options are what a transport needs besides its settings.
type Options struct {
	Patience    time.Duration
	Log         *slog.Logger
	Traceparent func(context.Context) string // or nil
}

// A Transport has what all requests of a client share.
type Transport struct {
	// Now reads the clock of all times in the client. Tests replace it.
	Now func() time.Duration

	options      Options
	apiKey       func() settings.Key
	trust        *trust
	resolve      func(ctx context.Context, name string) ([]string, error)
	hosts        []*host // the configured ones
	discovery    bool    // it may use others
	owner        *learned
	members      *learned
	hasNoCluster bool // none is configured
	zone         zone

	strayAddress func() string

	proxy             *settings.Proxy // or nil
	ignoresHTTPSProxy bool

	life          context.Context // ends when Close begins
	endLife       context.CancelFunc
	background    context.Context // ends when Close returns
	endBackground context.CancelFunc
	tasks         tasks
	withdrawals   withdrawals
	turns         turns
	renewalTurns  turns

	quickest   quickest
	preferred  atomic.Pointer[server] // the configured one that is quickest or answered last, or the next if that has failed since
	index      atomic.Uint64          // the Lock-Index of the last answer
	rawIndex   atomic.Uint64          // the same for absolute paths, which may concern a group with another log
	latency    atomic.Int64           // how long the last answered attempt took
	lastServed atomic.Int64           // when a server last told the outcome of a request, or 0

	memberList       atomic.Pointer[memberList] // the last one
	listCurrentUntil atomic.Int64
	listChange       sync.Mutex // so that the members are those of that list

	nextKeyWarning atomic.Int64

	mu     sync.Mutex
	warned map[string]bool
	found  chan struct{} // see nextFound
}

// A Request is what all its attempts have in common.
type Request struct {
	Method        string
	Path          string // within the zone, unless it is absolute. Names are in the query: /locks/-?name=a
	Body          any
	Claim         map[string]any // the body of a claim or an adoption, without a wait
	WaitsUntil    time.Duration  // when the wait of a claim ends, or 0 if it tries once
	HasLongWait   bool           // its attempts ask for more than MaxShortWait, until a server refuses that
	Token         string
	IfMatch       uint64 // the fencing token of the only grant that it may affect, or 0
	Key           Key
	Patience      time.Duration // if not the client's
	Timeout       time.Duration // the first timeout, if it is shorter than usual
	Poll          time.Duration // how long a server may hold a long poll
	IsRenewal     bool
	IsRaw         bool // the program wrote it, so it has no older form, and 202 is an answer
	IsBooking     bool // 202 is an answer
	OutlivesClose bool // it goes on after the client is closed

	isWithdrawal bool
	isForMembers bool // its only purpose is the list of members
	triesOnce    bool
	unsettled    atomic.Int64 // the attempts that were written, less those that had no effect
}

// A Key is an Idempotency-Key, with which a change takes effect once.
type Key struct {
	text    string
	created time.Duration
}

// Created returns a time before the first attempt with the key.
func (k Key) Created() time.Duration { return k.created }

// New returns a transport, which connects only when it is used.
func New(s *settings.Settings, options Options) (*Transport, error) {
	trust, err := newTrust(s.CA)
	if err != nil {
		return nil, err
	}
	t := &Transport{Now: uptime, options: options, apiKey: s.APIKey, trust: trust, resolve: lookUp, warned: map[string]bool{}}
	t.found, t.tasks.open = make(chan struct{}), map[chan struct{}]string{}
	t.withdrawals.turn, t.withdrawals.open = make(chan struct{}, 1), make(chan struct{}, withdrawalsAtOnce)
	t.turns, t.renewalTurns = newTurns(maxTurns), newTurns(maxTurns)
	t.owner, t.members = &learned{t: t, isPreferred: true}, &learned{t: t}
	t.discovery, t.hasNoCluster, t.strayAddress = s.Discovery, s.IsDefault, s.StrayAddress
	t.proxy, t.ignoresHTTPSProxy = s.Proxy, s.IgnoresHTTPSProxy
	t.memberList.Store(&memberList{Version: "0"})
	t.zone.name, t.zone.doubtfulFile = s.Zone, s.DoubtfulZoneFile
	for _, a := range s.Addresses {
		t.hosts = append(t.hosts, newHost(t, a, nil, ""))
	}
	t.life, t.endLife = context.WithCancel(context.Background())
	t.background, t.endBackground = context.WithCancel(context.Background())
	return t, nil
}

// Shut ends all requests except those that outlive the client.
func (t *Transport) Shut() { t.endLife() }

// IsShut reports whether [Transport.Shut] was called.
func (t *Transport) IsShut() bool { return t.life.Err() != nil }

// Close waits for the tasks, closes the connections, and returns the tasks that are left.
func (t *Transport) Close(wait time.Duration) []string {
	t.Shut()
	left := t.tasks.await(wait)
	t.endBackground()
	for _, h := range t.hosts {
		h.close()
	}
	t.owner.close()
	t.members.close()
	return left
}

// Patience returns how long a request tries to reach a server.
func (t *Transport) Patience() time.Duration { return t.options.Patience }

// Latency returns how long the last answered attempt took.
func (t *Transport) Latency() time.Duration { return time.Duration(t.latency.Load()) }

// NewKey returns the key for a new change.
func (t *Transport) NewKey() Key { return Key{rand.Text(), t.Now()} }

// IsOld reports whether the servers may forget a key before another attempt takes effect.
func (t *Transport) IsOld(k Key) bool { return t.Now()-k.created > maxKeyAge }

// Send repeats a request until a server knows its outcome, and decodes the
// answer into result, unless that is nil.
func (t *Transport) Send(ctx context.Context, r *Request, result any) (*Answer, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil) // closes the attempts that are still open
	if !r.OutlivesClose {
		if t.IsShut() {
			return nil, ErrClosed
		}
		defer context.AfterFunc(t.life, func() { cancel(ErrClosed) })()
	}
	if err := t.checkIsolation(ctx); err != nil {
		return nil, err
	}
	a, err := newCall(ctx, t, r).do(ctx)
	if err != nil || result == nil {
		return a, err
	}
	if err := json.Unmarshal(a.body, result); err != nil {
		return nil, fmt.Errorf("tenure: decoding the answer: %w", err)
	}
	return a, nil
}

// IsNewWarning reports whether a warning about this has not been logged before.
func (t *Transport) IsNewWarning(about string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := !t.warned[about]
	if isNew && len(t.warned) == maxWarnings {
		clear(t.warned)
	}
	t.warned[about] = true
	return isNew
}

// LogAside logs without waiting for the handler, which may block in an outage.
// That must delay neither a renewal nor the news of a loss.
func (t *Transport) LogAside(ctx context.Context, level slog.Level, message string, args ...any) {
	go t.options.Log.Log(ctx, level, message, args...)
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

// Sleep returns after d, or when ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// Millis writes a duration for a server. It rounds up, so that only 0 is "0ms".
func Millis(d time.Duration) string {
	return fmt.Sprintf("%dms", (min(d, Forever)+time.Millisecond-1)/time.Millisecond)
}

// FromMillis reads a duration of a server.
func FromMillis(ms int64) time.Duration {
	return time.Duration(ms) * time.Millisecond
}
