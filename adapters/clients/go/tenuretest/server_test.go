package tenuretest

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func TestAClientOfTheConfiguredClusterWarns(t *testing.T) {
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
	cluster.unregister() // it plays the real cluster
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
}

// Isolation lasts, so the test runs itself as a child, which isolates, and as a grandchild, which inherits that.
func TestOnlyDeliberateClientsLeaveAnIsolatedProcess(t *testing.T) {
	runAs := func(role string) {
		t.Setenv("ISOLATION_ROLE", role)
		if output, err := exec.Command(os.Args[0], "-test.run="+t.Name()).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", role, err, output)
		}
	}
	switch os.Getenv("ISOLATION_ROLE") {
	case "":
		cluster := Must(Start())
		t.Cleanup(cluster.Close)
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		t.Setenv("TENURE_CLIENT_FILE", os.DevNull)
		t.Setenv("TENURE_ENDPOINTS", cluster.URL)
		t.Setenv("TENURE_API_KEY", "tnr_"+strings.Repeat("a", 40))
		runAs("child")
		return
	case "child":
		Isolate()
		server := Must(Start())
		t.Cleanup(server.Close)
		t.Setenv("TENURE_URLS", server.URL)
		runAs("grandchild")
	}
	expect := func(code string, config tenure.Config) {
		t.Helper()
		c := Must(tenure.New(config))
		defer c.Close()
		refusal := &tenure.Error{}
		if _, err := c.Inspect(t.Context(), "a"); err != nil && !errors.As(err, &refusal) || refusal.Code != code {
			t.Errorf("want %q, got %v", code, err)
		}
	}
	cluster := []string{os.Getenv("TENURE_ENDPOINTS")}
	expect("", tenure.Config{})
	expect("forbidden", tenure.Config{URLs: cluster})
	expect("unauthenticated", tenure.Config{URLs: cluster, IgnoreIsolation: true}) // the cluster has got the key
	t.Setenv("TENURE_URLS", "")
	expect("forbidden", tenure.Config{})
	t.Setenv("TENURE_API_KEY", "")
	if output, _ := exec.Command(cmp.Or(os.Getenv("TENURE"), "tenure"), "ls").CombinedOutput(); !strings.Contains(string(output), "isolated") {
		t.Errorf("the command was not stopped: %s", output)
	}
}
