package transport

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// tasks are what a program should not leave undone when it exits.
type tasks struct {
	mu   sync.Mutex
	open map[chan struct{}]string // the descriptions, by a channel that is closed at the end
}

// Begin makes [Transport.Close] wait for a task, until end is called.
func (t *Transport) Begin(description string) (end func()) {
	ts, ended := &t.tasks, make(chan struct{})
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.open[ended] = description
	return func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		delete(ts.open, ended)
		close(ended)
	}
}

// await returns when no task is open, or else after a time with those that are.
func (ts *tasks) await(limit time.Duration) (left []string) {
	for end := time.Now().Add(limit); ; {
		ts.mu.Lock()
		open := maps.Clone(ts.open)
		ts.mu.Unlock()
		if len(open) == 0 || !time.Now().Before(end) {
			return slices.Sorted(maps.Values(open))
		}
		for ended := range open {
			select {
			case <-ended:
			case <-time.After(time.Until(end)):
			}
		}
	}
}
