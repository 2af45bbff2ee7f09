package transport

import (
	"context"
	"sync"
	"sync/atomic"
)

// Package tenuretest sets these.
var (
	// TestServers has the HOST:PORT of each running test server as a key.
	TestServers sync.Map
	// HasTests means that a test server was started.
	HasTests atomic.Bool
	// IsIsolated turns the warning of checkIsolation into an error.
	IsIsolated atomic.Bool
)

// checkIsolation warns or fails if a test is about to use the cluster that variables or files name.
func (t *Transport) checkIsolation(ctx context.Context) error {
	if t.hasURLsArgument || !HasTests.Load() && !IsIsolated.Load() {
		return nil
	}
	for _, h := range t.hosts {
		address := h.HostPort(h.Port)
		if _, isTest := TestServers.Load(address); isTest {
			continue
		}
		detail := "a test's client is configured for " + address + ", not for a test server: use tenuretest.NewClient, or set Config.URLs"
		if IsIsolated.Load() {
			return &Refusal{Code: "forbidden", Detail: detail}
		}
		if t.IsNewWarning("isolation") {
			t.options.Log.WarnContext(ctx, "tenure: "+detail+". tenuretest.Isolate makes this an error")
		}
	}
	return nil
}
