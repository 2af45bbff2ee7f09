package tenure_test

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	"tenure.invalid/tenure.git/adapters/clients/go/tenuretest"
)

// The examples use these, and the tests share their server.
var (
	server *tenuretest.Server
	c      *tenure.Client
	ctx    = context.Background()
)

func TestMain(m *testing.M) {
	var err error
	if server, err = tenuretest.Start(); err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	log.SetOutput(os.Stderr)
	if c, err = tenure.New(server.Config()); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// expect compares with [errors.Is], so a want of nil expects success.
func expect(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func newClient(t *testing.T, config tenure.Config) *tenure.Client {
	config.IgnoreEnv = true
	if config.URLs == nil {
		config.URLs = []string{server.URL}
	}
	client := must(tenure.New(config))
	t.Cleanup(func() { client.Close() })
	return client
}

// awaitState returns when a lock is as wanted.
func awaitState(t *testing.T, name string, wanted func(tenure.State) bool) {
	for state, err := range c.Watch(t.Context(), name) {
		if expect(t, err, nil); wanted(state) {
			return
		}
	}
}

// logLines collects what a client logs.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func (l logLines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, nil))
}

// The first block of the README is a whole program, which the conformance suite
// runs with the installed module.
func TestTheOtherBlocksOfTheReadmeAreExamples(t *testing.T) {
	flat := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	examples := flat(string(must(os.ReadFile("example_test.go"))))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(must(os.ReadFile("README.md")), -1)
	for _, block := range blocks[1:] {
		if !strings.Contains(examples, flat(string(block[1]))) {
			t.Errorf("example_test.go lacks:\n%s", block[1])
		}
	}
}
