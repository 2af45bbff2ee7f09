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
}

func newError(refusal *transport.Refusal) *Error {
	e := new(Error)
	_ = json.Unmarshal(refusal.Body, e) // it is JSON, and a field of another type is left out
	e.Status, e.Detail = refusal.Status, refusal.Detail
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

// Is reports whether the refusal is a case of [ErrNotAcquired].
func (e *Error) Is(target error) bool {
	return target == ErrNotAcquired && hasCode(e, "held", "limited", "wait-timeout", "no-item", "cancelled")
}

// hasCode reports whether err itself is a refusal with one of these codes. A
// wrapped refusal, such as the cause of a context, belongs to another request.
func hasCode(err error, codes ...string) bool {
	refusal, ok := err.(*Error)
	return ok && slices.Contains(codes, refusal.Code)
}
