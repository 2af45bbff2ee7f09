package tenure

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

// Test for these errors with [errors.Is].
var (
	// ErrNotAcquired means that the lock is held, a limit is full or no item is
	// ready: at once, or until the wait ended. The error is or wraps an [*Error].
	ErrNotAcquired = errors.New("tenure: not acquired")

	// ErrOwned means that the [Owner] of a claim already holds the lock, or has a
	// waiting booking for it. The error is an [*Error].
	ErrOwned = errors.New("tenure: the owner already holds the lock")

	// ErrLost means that another client may have the lock.
	ErrLost = errors.New("tenure: lock lost")

	// ErrReleased means that the program has given the lock back.
	ErrReleased = errors.New("tenure: lock released")

	// ErrUnavailable means that no trusted server answered within the client's
	// patience. The request may have taken effect.
	ErrUnavailable = transport.ErrUnavailable

	// ErrDeadlock means that a claim without a [Wait] would wait for a lock under
	// that lock's own context. Locks are not re-entrant.
	ErrDeadlock = errors.New("tenure: deadlock")

	// ErrClosed means that the client is closed.
	ErrClosed = transport.ErrClosed
)

// An Error is a server's refusal of a request. Get it with [errors.As].
type Error struct {
	Code    string   `json:"code"`    // for programs, such as "held" or "forbidden"
	Detail  string   `json:"detail"`  // for people
	Status  int      `json:"status"`  // the HTTP status
	Field   string   `json:"field"`   // the parameter that is wrong, if any
	Holders []Holder `json:"holders"` // those that block a claim

	// Blockers are the same holders, with what servers from version 0.4 add.
	Blockers []Blocker `json:"-"`
}

// A Blocker is a holder that blocks a claim. What it lacks, or the server has not
// told, is zero.
type Blocker struct {
	Holder
	User            string `json:"user"`
	Owner           string `json:"owner"`
	RemainingMillis int64  `json:"remaining_ms"` // until it expires, unless it is renewed
}

func newError(refusal *transport.Refusal) *Error {
	e := new(Error)
	_ = json.Unmarshal(refusal.Body, e) // it is JSON, and a field of another type is left out
	_ = json.Unmarshal(refusal.Body, &struct{ Holders *[]Blocker }{&e.Blockers})
	e.Code, e.Status, e.Detail = refusal.Code, refusal.Status, refusal.Detail
	if e.Code == "unknown-field" && (e.Field == "owner" || e.Field == "adopt") {
		e.Detail += "; owners and exclusive adoption need version 0.3 on all servers"
	}
	if e.Code == "unknown-field" && (e.Field == "detached" || e.Field == "shorten") {
		e.Detail = "waiting bookings and shortening need version 0.5 on all servers"
	}
	return e
}

func (e *Error) Error() string {
	text := e.Detail
	if e.Field != "" {
		text = e.Field + ": " + text
	}
	var names []string
	for _, holder := range e.Holders {
		names = append(names, holder.Name)
	}
	if names != nil {
		text += "; held by " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("tenure: %s (%s)", text, e.Code)
}

// Is reports whether the refusal is a case of [ErrNotAcquired] or [ErrOwned].
func (e *Error) Is(target error) bool {
	if target == ErrOwned {
		return e.Code == "owned"
	}
	return target == ErrNotAcquired && hasCode(e, "held", "limited", "wait-timeout", "no-item", "cancelled")
}

// hasCode reports whether err itself is a refusal with one of these codes. A
// wrapped refusal, such as the cause of a context, belongs to another request.
func hasCode(err error, codes ...string) bool {
	refusal, ok := err.(*Error)
	return ok && slices.Contains(codes, refusal.Code)
}

func lossOf(name string, reason error) error {
	return fmt.Errorf("%w: %s: %w", ErrLost, name, reason)
}

// asLoss makes a refusal that says that a grant has ended match [ErrLost].
func asLoss(name string, err error) error {
	if hasCode(err, "not-held", "over") {
		return lossOf(name, err)
	}
	return err
}
