package tenure

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	maxOwnerServers   = 9
	maxGroupLength    = 256
	maxAddressLength  = 260
	ownerCheckTimeout = 5 * time.Second
	// The least time between two checks. The short one applies while requests fail.
	ownerCheckInterval    = time.Minute
	ownerRecoveryInterval = time.Second
)

var (
	hintedAddress = regexp.MustCompile(`^(\[[\da-fA-F:.]{2,45}\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):(\d+)$`)
	errNotOwner   = errors.New("it is not a ready server of the zone's group")
)

// An owner finds a server of the group that owns the client's zone.
//
// A forwarded answer names that group and its servers. In the client's network
// their addresses may be unreachable, or belong to another cluster, which would
// grant the same lock a second time. So a server gets requests, and the API key,
// only after it has named the same group.
type owner struct {
	t         *transport
	tlsConfig func() *tls.Config

	mu          sync.Mutex
	group       string // or "" before the first hint
	servers     []*server
	hasServed   bool          // a server of the group has served a request of this client
	checked     time.Duration // when the last check began
	urgentUntil time.Duration // a check that began before this time is repeated, because requests fail
	current     *server       // the first one that passed its check, unless it has failed since
	found       chan struct{} // closed when a server has passed its check and there was none, or nil
}

// server returns the server that gets the next request, or nil.
func (o *owner) server() *server {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.current
}

// nextFound returns a channel that is closed when a server has passed its check
// and there was none.
func (o *owner) nextFound() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.found == nil {
		o.found = make(chan struct{})
	}
	return o.found
}

func (o *owner) isKnown() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.group != ""
}

// followHint takes note of the owner that a response names, if any.
func (o *owner) followHint(from *server, res *response) {
	hint, group := res.header.Get("Tenure-Owner"), res.header.Get("Tenure-Group")
	if hint == "" || group == "" || len(group) > maxGroupLength {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	isSame := group == o.group
	if isSame && (o.current != nil || o.t.now() < o.checked+ownerCheckInterval) {
		return
	}
	addresses, ok := parseHint(hint, from.scheme)
	if !ok || o.t.life.Err() != nil {
		return
	}
	for _, s := range o.servers {
		s.close()
	}
	o.group, o.servers, o.current = group, nil, nil
	o.hasServed = isSame && o.hasServed
	for _, a := range addresses {
		s := newServer(a, o.tlsConfig)
		s.group = group
		o.servers = append(o.servers, s)
	}
	o.checkAll()
}

func (o *owner) noteServed(s *server) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.hasServed = o.hasServed || s == o.current
	o.urgentUntil = min(o.urgentUntil, o.t.now())
}

// noteFailure stops using the owner's server if that has failed, and looks for
// one if there is none.
func (o *owner) noteFailure(s *server) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.group == "" {
		return
	}
	if s == o.current {
		o.current = nil
	}
	interval := ownerCheckInterval
	// An owner that passes its check and fails every request must not cost an attempt each time.
	if o.hasServed || !s.isLearned() {
		interval = ownerRecoveryInterval
		o.urgentUntil = o.t.now() + maxTimeout // the next attempt may hang so long
	}
	if o.current == nil && o.t.now() >= o.checked+interval {
		o.checkAll()
	}
}

func (o *owner) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.servers {
		s.close()
	}
}

// checkAll needs the mutex.
func (o *owner) checkAll() {
	o.checked = o.t.now()
	for _, s := range o.servers {
		go o.check(s, o.group)
	}
	go o.repeatIfUrgent(o.checked)
}

func (o *owner) repeatIfUrgent(checked time.Duration) {
	sleep(o.t.life, ownerRecoveryInterval)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.checked == checked && o.current == nil && checked < o.urgentUntil && o.t.life.Err() == nil {
		o.checkAll()
	}
}

func (o *owner) check(s *server, group string) {
	ctx, cancel := context.WithTimeout(o.t.life, ownerCheckTimeout)
	defer cancel()
	res, err := s.roundTrip(ctx, exchange{method: "GET", path: "/readyz", header: http.Header{}})
	if err == nil && (res.status != http.StatusOK || res.header.Get("Tenure-Group") != group) {
		err = errNotOwner
	}
	if err != nil {
		o.t.log.Debug("tenure: check failed", "server", s.String(), "error", err)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current == nil && slices.Contains(o.servers, s) { // or a later hint has replaced it
		o.current = s
		if o.found != nil {
			close(o.found)
			o.found = nil
		}
	}
}

// parseHint returns the addresses that may get an API key, and whether the hint
// is well-formed.
func parseHint(hint, scheme string) (addresses []address, ok bool) {
	words := strings.Split(hint, ",")
	if len(words) > maxOwnerServers {
		return nil, false
	}
	for _, word := range words {
		match := hintedAddress.FindStringSubmatch(strings.TrimSpace(word))
		if match == nil || len(match[0]) > maxAddressLength {
			return nil, false
		}
		host := strings.Trim(match[1], "[]")
		port, err := strconv.ParseUint(match[2], 10, 16)
		if err != nil || port == 0 || host != match[1] && net.ParseIP(host) == nil {
			return nil, false
		}
		if scheme == "https" || isLoopback(host) {
			addresses = append(addresses, address{scheme: scheme, host: host, port: int(port)})
		}
	}
	return addresses, true
}
