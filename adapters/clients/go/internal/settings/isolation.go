package settings

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// Any value isolates a process. Its URLs are those of the running test servers.
	testServersVariable = "TENURE_TEST_SERVERS"
	// With this prefix, TENURE_CLIENT_FILE names no file. That stops clients that know no isolation.
	blocked = "/blocked-in-isolated-tests/"
)

var (
	isIsolated, hasTests atomic.Bool
	testServersMu        sync.Mutex
	testServers          = strings.Fields(env(testServersVariable))
)

func init() { isIsolated.Store(len(testServers) > 0) }

// IsIsolated reports whether this process or an ancestor has called [Isolate].
func IsIsolated() bool { return isIsolated.Load() }

// Isolate confines this process and its later children to test servers.
func Isolate() {
	isIsolated.Store(true)
	os.Setenv("TENURE_CLIENT_FILE", blocked+clientFile())
	updateTestServers(func() {})
}

// AddTestServer notes that a test server runs, until the result is called.
func AddTestServer(url string) (remove func()) {
	hasTests.Store(true)
	updateTestServers(func() { testServers = append(testServers, url) })
	isThis := func(each string) bool { return each == url }
	return sync.OnceFunc(func() { updateTestServers(func() { testServers = slices.DeleteFunc(testServers, isThis) }) })
}

func updateTestServers(change func()) {
	testServersMu.Lock()
	defer testServersMu.Unlock()
	change()
	if IsIsolated() {
		os.Setenv(testServersVariable, cmp.Or(strings.Join(testServers, " "), "none"))
	}
}

// StrayAddress returns an address that a test should not use with these settings, or "".
func (s *Settings) StrayAddress() string {
	if s.ignoresIsolation || !IsIsolated() && (s.hasURLsArgument || !hasTests.Load()) {
		return ""
	}
	return firstRealAddress(s.Addresses)
}

func firstRealAddress(addresses []Address) string {
	testServersMu.Lock()
	defer testServersMu.Unlock()
	for _, a := range addresses {
		if !slices.Contains(testServers, "http://"+a.HostPort(a.Port)) {
			return a.HostPort(a.Port)
		}
	}
	return ""
}

func clientFile() string {
	return strings.TrimPrefix(env("TENURE_CLIENT_FILE"), blocked)
}
