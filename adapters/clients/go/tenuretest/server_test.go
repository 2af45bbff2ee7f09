package tenuretest

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/transport"
)

func TestAClientOfTheConfiguredClusterWarnsOrFails(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("TENURE_CLIENT_FILE", os.DevNull)
	var log strings.Builder
	newClient := func(variable string, urls ...string) *tenure.Client {
		t.Setenv("TENURE_URLS", variable)
		c := Must(tenure.New(tenure.Config{URLs: urls, Logger: slog.New(slog.NewTextHandler(&log, nil))}))
		t.Cleanup(func() { c.Close() })
		return c
	}
	cluster := Must(Start())
	t.Cleanup(cluster.Close)
	transport.TestServers.Clear() // it plays the real cluster
	global := newClient(cluster.URL)
	server := Must(Start())
	t.Cleanup(server.Close)
	intended := []*tenure.Client{newClient(server.URL), newClient("", cluster.URL)}

	for _, c := range append(intended, global, global) {
		Must(c.Inspect(t.Context(), "a"))
	}
	if strings.Count(log.String(), "not for a test server") != 1 {
		t.Errorf("want one warning, got %q", log.String())
	}

	Isolate()
	defer transport.IsIsolated.Store(false)
	var refusal *tenure.Error
	if _, err := global.Lock(t.Context(), "a"); !errors.As(err, &refusal) || refusal.Code != "forbidden" {
		t.Errorf("want forbidden, got %v", err)
	}
	for _, c := range intended {
		Must(c.Lock(t.Context(), "a", tenure.Wait(0), tenure.Static()))
	}
}
