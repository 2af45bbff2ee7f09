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

// A host is an address that the client knows, with a server for each IP address
// of its name. It keeps these until a lookup finds others.
type host struct {
	settings.Address
	t      *Transport
	list   *learned        // nil if it is configured
	group  string          // if it is learned: the group that it must be in
	proxy  *settings.Proxy // or nil
	dialed string          // the name to look up: its own, or that of its proxy

	mu         sync.Mutex
	resolved   []*server     // until a lookup succeeds, one server without an IP address
	lookedUp   chan struct{} // closed when the last lookup ends
	lookupErr  error
	nextLookup time.Duration // none begins before this time
	isClosed   bool
}

func newHost(t *Transport, a settings.Address, list *learned, group string) *host {
	h := &host{Address: a, t: t, list: list, group: group, dialed: a.Host}
	if t.proxy.Serves(a) {
		h.proxy, h.dialed = t.proxy, t.proxy.Host
	}
	h.resolved = []*server{{host: h}}
	if h.isIP() {
		h.resolved[0].ip = h.dialed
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
	_, err := netip.ParseAddr(h.dialed)
	return err == nil
}

func (h *host) servers() []*server {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.resolved
}

// awaitLookup is for a host whose name has no result yet.
func (h *host) awaitLookup(ctx context.Context, timeout time.Duration) error {
	select {
	case <-h.refresh():
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.lookupErr
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return &net.DNSError{Name: h.dialed, Err: "no answer", IsTimeout: true}
}

// refresh looks the name up in the background, unless a lookup is running or recent.
func (h *host) refresh() (ended <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := h.t.Now(); !h.isIP() && now >= h.nextLookup {
		h.lookedUp, h.nextLookup = make(chan struct{}), now+Forever
		go h.update(now)
	}
	return h.lookedUp
}

func (h *host) update(began time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), maxTimeout)
	defer cancel()
	ips, err := h.t.resolve(ctx, h.dialed)
	h.mu.Lock()
	defer h.mu.Unlock()
	defer close(h.lookedUp)
	if h.lookupErr, h.nextLookup = err, began+lookupInterval; err != nil {
		return
	}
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
	t.lastServed.Store(int64(t.Now()))
	t.owner.noteServed(s)
	t.members.noteServed(s)
	if !s.isLearned() {
		t.noteConfiguredServed(s)
	}
}

// noteInterruption leaves a server that has answered nothing since an earlier call was
// cancelled there. If all calls end before their timeout, no attempt would ever fail.
func (t *Transport) noteInterruption(s *server) {
	s.silentSince.CompareAndSwap(0, int64(t.Now()))
	isSilent := t.Now()-time.Duration(s.silentSince.Load()) >= max(FirstTimeout, 2*t.Latency())
	if (isSilent || s.ip == "") && !t.IsShut() { // without an IP address, the name server is silent
		s.suspect()
		t.noteFailure(s)
	}
}

// noteFailure lets later requests begin at another server, and looks for others.
func (t *Transport) noteFailure(s *server) {
	s.host.refresh()
	t.owner.noteFailure(s)
	t.members.noteFailure(s)
	t.leave(s)
}
