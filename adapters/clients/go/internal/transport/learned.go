package transport

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

const (
	checkTimeout = 5 * time.Second
	// The least time between two checks. The short one applies while requests fail.
	calmInterval   = time.Minute
	urgentInterval = time.Second
)

var errOtherGroup = errors.New("it is not a ready server of the expected group")

// learned has the servers of a group that an answer has named: the members of the
// configured servers' group, or those of the group that owns the client's zone.
//
// In the client's network their addresses may be unreachable, or belong to another
// cluster, which would grant the same lock a second time. So a server gets requests,
// and the API key, only after it has named the same group.
type learned struct {
	t *Transport
	// The zone's owner is preferred to the configured servers. Members are checked
	// only after a failure, and used only until a configured server answers.
	isPreferred bool

	mu          sync.Mutex
	group       string // or "" before the first list
	hosts       []*host
	hasServed   bool          // a server of the group has served a request of this client
	checked     time.Duration // when the last check began, or 0
	urgentUntil time.Duration // a check that began before this time is repeated, because requests fail
	current     *server       // the first one that passed its check, unless it has failed since
}

// server returns the server that gets the next request, or nil.
func (l *learned) server() *server {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current
}

// servers includes those that have passed no check.
func (l *learned) servers() (all []*server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.hosts {
		all = append(all, h.servers()...)
	}
	return all
}

func (l *learned) hasHosts() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.hosts) > 0
}

// learn replaces the list. A server that works stays in use, unless the group is another.
func (l *learned) learn(group string, addresses []settings.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.t.background.Err() != nil {
		return
	}
	old := l.hosts
	if group != l.group {
		l.group, l.current, l.hasServed, l.checked = group, nil, false, 0
	}
	l.hosts = nil
	for _, a := range addresses {
		if at := slices.IndexFunc(old, func(h *host) bool { return h.Address == a && h.group == group }); at >= 0 {
			l.hosts = append(l.hosts, old[at])
			old = slices.Delete(old, at, at+1)
		} else {
			l.hosts = append(l.hosts, newHost(l.t, a, l, group))
		}
	}
	for _, h := range old {
		h.close()
	}
	if l.isPreferred {
		l.checkIfDue(calmInterval)
	}
}

func (l *learned) noteServed(s *server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasServed = l.hasServed || s == l.current
	if l.isPreferred { // it may have been starting, so one more check follows
		l.urgentUntil = min(l.urgentUntil, l.t.Now())
	} else if l.urgentUntil = 0; !s.isLearned() {
		l.current = nil
	}
}

// noteFailure stops using a server that has failed, and looks for one if there is none.
func (l *learned) noteFailure(s *server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s == l.current {
		l.current = nil
	}
	// A group that passes its checks and fails every request must not cost an attempt each time.
	if s.host.list == l && !l.hasServed {
		l.checkIfDue(calmInterval)
		return
	}
	l.urgentUntil = l.t.Now() + maxTimeout // the next attempt may hang so long
	l.checkIfDue(urgentInterval)
}

func (l *learned) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.hosts {
		h.close()
	}
}

// checkIfDue checks all hosts at once, if no server is in use. It needs the mutex.
func (l *learned) checkIfDue(interval time.Duration) {
	isRecent := l.checked != 0 && l.t.Now() < l.checked+interval
	if isRecent || l.current != nil || len(l.hosts) == 0 || l.t.background.Err() != nil {
		return
	}
	l.checked = l.t.Now()
	for _, h := range l.hosts {
		go l.checkHost(h)
	}
	go l.repeatIfUrgent(l.checked)
}

func (l *learned) repeatIfUrgent(checked time.Duration) {
	Sleep(l.t.background, urgentInterval)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.checked == checked && checked < l.urgentUntil {
		l.checkIfDue(0)
	}
}

func (l *learned) checkHost(h *host) {
	if s := h.servers()[0]; s.ip == "" {
		if err := h.awaitLookup(l.t.background, checkTimeout); err != nil {
			l.noteFailedCheck(s, err)
			return
		}
	}
	for _, s := range h.servers() {
		go l.check(s)
	}
}

func (l *learned) check(s *server) {
	res, err := s.roundTripWithin(l.t.background, checkTimeout, exchange{method: "GET", path: "/readyz"})
	if err == nil && !s.isReadyMember(res) {
		err = errOtherGroup
	}
	if err != nil {
		l.noteFailedCheck(s, err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	isNeeded := l.current == nil && (l.isPreferred || l.urgentUntil != 0)
	if isNeeded && slices.Contains(l.hosts, s.host) { // or a later list has replaced it
		l.current = s
		l.t.noteFound()
	}
}

func (s *server) isReadyMember(readyz *response) bool {
	return readyz.status == http.StatusOK && readyz.header.Get("Tenure-Group") == s.host.group
}

func (l *learned) noteFailedCheck(s *server, err error) {
	if l.t.background.Err() == nil {
		s.suspect()
		s.host.refresh()
		l.t.options.Log.Debug("tenure: check failed", "server", s.String(), "error", err)
	}
}
