// Drives the Go client for the conformance suite, by the protocol of ../../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

type object = map[string]any

type request struct {
	ID, Client, Handle, Request int
	Op                          string

	URLs, Endpoints []string
	Discovery       *bool
	APIKey          string `json:"api_key"`
	CA, Zone, Proxy string
	Patience        int64 `json:"patience_ms"`

	Name, Limits, Labels string
	Names                []string
	TTL                  int64  `json:"ttl_ms"`
	Wait                 *int64 `json:"wait_ms"`
	Shared               bool
	Renew                *bool
	Permits, Capacity    int
	Prefix, Pick         string
	Count, Tasks         int
	For                  int64 `json:"for_ms"`
	Priority             *int
	Mode, Any, Tolerates string
	Modes                []string
	Fields               object
	Timeout              *int64 `json:"timeout_ms"`
	Fence                json.Number
	Reason               *string
	Owner, Token         string
	AtLeast              int64 `json:"at_least_ms"`
	ReleaseOnExit        bool  `json:"release_on_exit"`

	Queue, Data, Channel, Value, Group string
	Max                                int
	Block                              int64 `json:"block_ms"`
}

// objects has the clients and handles, and cancels has a function for each
// request. Both are by the ID of the request.
var objects, cancels sync.Map

func find[T any](in *sync.Map, id int) T {
	found, _ := in.Load(id)
	value, _ := found.(T)
	return value
}

// say writes one line with one call, which Go does not interleave with others.
func say(line object) {
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		log.Fatal(err)
	}
}

// A settingsError means that no client could be made.
type settingsError struct{ error }

func codeOf(err error) string {
	var refusal *tenure.Error
	switch {
	case errors.As(err, new(settingsError)):
		return "settings"
	case errors.Is(err, tenure.ErrLost):
		return "lost"
	case errors.Is(err, tenure.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.As(err, &refusal):
		return refusal.Code
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return "invalid"
}

func main() {
	if os.Getenv("OUTLIVES_SIGTERM") != "" {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM)
	}
	for input := json.NewDecoder(os.Stdin); ; {
		var r request
		if err := input.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels.Store(r.ID, cancel)
		go func() {
			if ok, err := serve(ctx, r); err != nil {
				say(object{"id": r.ID, "error": codeOf(err), "detail": err.Error()})
			} else {
				say(object{"id": r.ID, "ok": ok})
			}
		}()
	}
}
