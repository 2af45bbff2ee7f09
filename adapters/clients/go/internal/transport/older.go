package transport

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

// needsOlderForm reports whether a refusal is that of a server before version 0.4.
func needsOlderForm(err error) bool {
	refusal, ok := err.(*Refusal)
	return ok && refusal.Code == "unknown-field" && (refusal.field == "name" || refusal.field == "ask_again")
}

// sendOlderForm repeats an attempt with its names in the path, and without ask_again.
func (c *call) sendOlderForm(ctx context.Context, s *server) (*Answer, error) {
	index := c.index().Load() // before the clock, as for each attempt
	if c.isOver() {
		return nil, errTimeout
	}
	a, err := c.send(ctx, s, exchange{path: withNamesInPath(c.r.Path), isOlderForm: true}, index)
	switch {
	case err == nil:
		return a, checkLockName(c.r.Path, a)
	case err == errTimeout && c.r.WaitsUntil != 0: // the next refusal shows whether the server runs
		return nil, errAskAgain
	}
	return a, err
}

// withNamesInPath turns /locks/-:verify?name=a into /locks/a:verify.
func withNamesInPath(path string) string {
	path, query, hasNames := strings.Cut(path, "?name=")
	if !hasNames {
		return path
	}
	parts := strings.Split(path, "/-")
	for at, name := range strings.Split(query, "&name=") {
		if parts[0] == "/locks" && (name == "." || name == "..") { // a path cannot have them without quotes
			name = "%22" + name + "%22"
		}
		parts[at+1] = name + parts[at+1]
	}
	return strings.Join(parts, "/")
}

// checkLockName fails if a proxy has removed slashes or dots from a name.
func checkLockName(path string, a *Answer) error {
	var answer struct{ Lock string }
	_ = json.Unmarshal(a.body, &answer) // it is JSON, and may lack the field
	_, escaped, _ := strings.Cut(path, "?name=")
	name, _ := url.QueryUnescape(escaped) // the client has escaped it
	count := func(text string) int { return strings.Count(text, "/") + strings.Count(text, ".") }
	if answer.Lock == "" || count(answer.Lock) >= count(name) {
		return nil
	}
	const changed = "a proxy has changed the name %q, so that the server took it for the lock %q: upgrade the servers to version 0.4, or let the proxy pass paths on unchanged"
	return &Refusal{Code: "unsupported", Detail: fmt.Sprintf(changed, name, answer.Lock)}
}
