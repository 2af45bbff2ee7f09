package tenure_test

import (
	"cmp"
	"context"
	"log"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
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

func newClient(t *testing.T, config tenure.Config) *tenure.Client {
	config.IgnoreEnv, config.Discovery = true, cmp.Or(config.Discovery, tenure.Off)
	if config.URLs == nil {
		config.URLs = []string{server.URL}
	}
	client := Must(tenure.New(config))
	t.Cleanup(func() { client.Close() })
	return client
}

// awaitState returns when a lock is as wanted.
func awaitState(t *testing.T, name string, wanted func(tenure.State) bool) {
	for state, err := range c.Watch(t.Context(), name) {
		if Expect(t, err, nil); wanted(state) {
			return
		}
	}
}

func clientOf(t *testing.T, patience time.Duration, mocks ...*Mock) *tenure.Client {
	config := tenure.Config{Patience: patience}
	for _, m := range mocks {
		config.URLs = append(config.URLs, m.URL)
	}
	return newClient(t, config)
}

// The conformance suite runs the whole programs of the README.
func TestTheOtherBlocksOfTheReadmeAreExamples(t *testing.T) {
	flat := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	examples := flat(string(Must(os.ReadFile("example_test.go"))))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(Must(os.ReadFile("README.md")), -1)
	for _, block := range blocks {
		if !strings.HasPrefix(string(block[1]), "package main") && !strings.Contains(examples, flat(string(block[1]))) {
			t.Errorf("example_test.go lacks:\n%s", block[1])
		}
	}
}
