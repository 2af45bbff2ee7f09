package transport

import (
	"encoding/json"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

const (
	maxOwners        = 9
	maxMembers       = 64
	maxGroupLength   = 256
	maxAddressLength = 260
	// maxListAge is how long a client that holds a lease goes without news of the members.
	maxListAge = time.Minute

	noCluster = "tenure: no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may exclude " +
		"no other machine: set TENURE_ENDPOINTS, or `endpoints` in /etc/tenure/client.toml"
)

var (
	hintedAddress = regexp.MustCompile(`^(\[[\da-fA-F:.]{2,45}\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):(\d+)$`)
	versionForm   = regexp.MustCompile(`^[!-~]{1,256}$`) // it goes into a header
)

// A memberList is the content of the header Tenure-Members.
type memberList struct {
	Version, Group string
	Addresses      []string
	Dev            bool
}

// KeepMembersCurrent asks for the members in the background, if no answer has
// told of them for a minute.
func (t *Transport) KeepMembersCurrent() {
	if t.discovery && t.Now() >= time.Duration(t.listCurrentUntil.Load()) {
		t.noteCurrentList()
		go t.Send(t.life, &Request{Method: "GET", Path: "/v1/me", IsRaw: true, isForMembers: true}, nil)
	}
}

func (t *Transport) noteCurrentList() { t.listCurrentUntil.Store(int64(t.Now() + maxListAge)) }

// followMembers takes note of the members that a response names, if any.
func (t *Transport) followMembers(from *server, res *response) {
	var list memberList
	if json.Unmarshal([]byte(res.header.Get("Tenure-Members")), &list) != nil || !versionForm.MatchString(list.Version) {
		return
	}
	t.listChange.Lock()
	defer t.listChange.Unlock()
	t.memberList.Store(&list)
	if addresses, ok := parseHint(list.Group, list.Addresses, maxMembers, from.host.Address); ok && t.discovery {
		t.members.learn(list.Group, slices.DeleteFunc(addresses, t.isConfigured))
	}
}

// followOwner takes note of the zone's owner that a forwarded response names.
func (t *Transport) followOwner(from *server, res *response) {
	hint, group := res.header.Get("Tenure-Owner"), res.header.Get("Tenure-Group")
	if addresses, ok := parseHint(group, strings.Split(hint, ","), maxOwners, from.host.Address); ok && t.discovery {
		t.owner.learn(group, addresses)
	}
}

func (t *Transport) isConfigured(a settings.Address) bool {
	return slices.ContainsFunc(t.hosts, func(h *host) bool {
		return h.Scheme == a.Scheme && h.Prefix == "" && strings.EqualFold(h.Host, a.Host) && h.Port == a.Port
	})
}

// parseHint returns the addresses that may get an API key, and whether the hint
// is well-formed. They are trusted like the address that has named them.
func parseHint(group string, words []string, limit int, from settings.Address) (addresses []settings.Address, ok bool) {
	if group == "" || len(group) > maxGroupLength || len(words) > limit {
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
		a := settings.Address{Scheme: from.Scheme, Host: host, Port: int(port), IsUnlisted: from.IsUnlisted}
		if a.Scheme == "https" || a.IsLoopback() {
			addresses = append(addresses, a)
		}
	}
	return addresses, true
}
