package transport

import (
	"slices"
	"sync"
	"time"
)

// tasks are what a program should not leave undone when it exits.
type tasks struct {
	mu   sync.Mutex
	open map[*string]bool // their descriptions
	idle chan struct{}    // closed when the last one ends
}

// Begin makes [Transport.Close] wait for a task, until end is called.
func (t *Transport) Begin(description string) (end func()) {
	ts := &t.tasks
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if len(ts.open) == 0 {
		ts.open, ts.idle = map[*string]bool{}, make(chan struct{})
	}
	ts.open[&description] = true
	return func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		if delete(ts.open, &description); len(ts.open) == 0 {
			close(ts.idle)
		}
	}
}

// await returns when no task is open, or else after a time with those that are.
func (ts *tasks) await(limit time.Duration) (left []string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for end := time.Now().Add(limit); len(ts.open) > 0 && time.Now().Before(end); {
		idle := ts.idle
		ts.mu.Unlock()
		select {
		case <-idle:
		case <-time.After(time.Until(end)):
		}
		ts.mu.Lock()
	}
	for description := range ts.open {
		left = append(left, *description)
	}
	slices.Sort(left)
	return left
}
