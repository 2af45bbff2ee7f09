package transport

import (
	"context"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// checkIsolation warns or fails if a test is about to use another server than a test server.
func (t *Transport) checkIsolation(ctx context.Context) error {
	address := t.strayAddress()
	if address == "" {
		return nil
	}
	detail := "a test's client is configured for " + address + ", not for a test server: use tenuretest.NewClient, or set Config.IgnoreIsolation"
	if settings.IsIsolated() {
		return &Refusal{Code: "forbidden", Detail: detail}
	}
	if t.IsNewWarning("isolation") {
		t.options.Log.WarnContext(ctx, "tenure: "+detail+". tenuretest.Isolate makes this an error")
	}
	return nil
}
