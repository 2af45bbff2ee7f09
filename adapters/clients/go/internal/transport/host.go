package transport

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// lookupInterval is the least time between two lookups of a name.
const lookupInterval = time.Second

// A lookup asks for the IP addresses of a name in the background. Several calls share it.
type lookup struct {
	began time.Duration
	done  chan struct{}
	err   error
}

func (l *lookup) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// A host is an address that the client knows, with a server for each IP address
// of its name. It keeps these until a lookup finds others.
type host struct {
	settings.Address
	t     *Transport
	list  *learned // nil if it is configured
	group string   // if it is learned: the group that it must be in

	mu       sync.Mutex
	resolved []*server // until a lookup succeeds, one server without an IP address
	lookup   *lookup   // the last one, or nil
	isClosed bool
}

func newHost(t *Transport, a settings.Address, list *learned, group string) *host {
	h := &host{Address: a, t: t, list: list, group: group}
	h.resolved = []*server{{host: h}}
	if h.isIP() {
		h.resolved[0].ip = a.Host
	}
	return h
}

func lookUp(ctx context.Context, name string) (ips []string, _ error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, name)
	for _, ip := range found {
		ips = append(ips, ip.String())
	}
	return ips, err
}

func (h *host) isIP() bool {
	_, err := netip.ParseAddr(h.Host)
	return err == nil
}

func (h *host) servers() []*server {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.resolved
}

// awaitLookup is for a host whose name has no result yet.
func (h *host) awaitLookup(ctx context.Context, timeout time.Duration) error {
	lookup := h.refresh()
	select {
	case <-lookup.done:
		return lookup.err
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return &net.DNSError{Name: h.Host, Err: "no answer", IsTimeout: true}
}

// refresh looks the name up in the background, unless a lookup is running or recent.
func (h *host) refresh() *lookup {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isIP() && (h.lookup == nil || h.lookup.isDone() && h.t.Now() >= h.lookup.began+lookupInterval) {
		l := &lookup{began: h.t.Now(), done: make(chan struct{})}
		h.lookup = l
		go func() {
			defer close(l.done)
			l.err = h.update()
		}()
	}
	return h.lookup
}

func (h *host) update() error {
	ctx, cancel := context.WithTimeout(context.Background(), maxTimeout)
	defer cancel()
	ips, err := h.t.resolve(ctx, h.Host)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// Known servers keep their order, also if the resolver rotates its result.
	var next []*server
	for _, s := range h.resolved {
		if slices.Contains(ips, s.ip) {
			next = append(next, s)
		} else {
			s.close()
		}
	}
	known := len(next)
	for _, ip := range ips {
		if !slices.ContainsFunc(next, func(s *server) bool { return s.ip == ip }) {
			next = append(next, &server{host: h, ip: ip, isClosed: h.isClosed})
		}
	}
	if h.resolved = next; len(next) > known && h.list == nil {
		h.t.noteFound()
	}
	return nil
}

func (h *host) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isClosed = true
	for _, s := range h.resolved {
		s.close()
	}
}

// configured returns the servers of all configured hosts, the preferred one first.
func (t *Transport) configured() []*server {
	var all []*server
	for _, h := range t.hosts {
		all = append(all, h.servers()...)
	}
	preferred := t.preferred.Load()
	at := slices.Index(all, preferred)
	if at < 0 { // a lookup has replaced it
		at = max(0, slices.IndexFunc(all, func(s *server) bool { return preferred != nil && s.host == preferred.host }))
	}
	return slices.Concat(all[at:], all[:at])
}

// nextFound returns a channel that is closed when there is a further server to try:
// a learned one has passed its check, or a configured name has a new address.
func (t *Transport) nextFound() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.found
}

func (t *Transport) noteFound() {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.found)
	t.found = make(chan struct{})
}

// noteServed takes note of the server that told the outcome of a request.
func (t *Transport) noteServed(s *server) {
	t.hasServed.Store(true)
	t.owner.noteServed(s)
	t.members.noteServed(s)
	if !s.isLearned() {
		t.preferred.Store(s)
	}
}

// noteFailure lets later requests begin at another server, and looks for others.
func (t *Transport) noteFailure(s *server) {
	s.host.refresh()
	t.owner.noteFailure(s)
	t.members.noteFailure(s)
	preferred := t.preferred.Load()
	if all := t.configured(); all[0] == s {
		t.preferred.CompareAndSwap(preferred, all[1%len(all)])
	}
}
