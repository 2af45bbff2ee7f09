package settings

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const defaultPort = 7600

// An Address tells where a server's HTTP port may be. Users may name either
// port of a server, and the HTTP port is one below the native one.
type Address struct {
	Scheme, Host string
	Prefix       string // the path at which a proxy serves the API
	Port         int    // tried first
	Fallback     int    // tried next, or 0

	// IsUnlisted means that the API key is from a file that does not list this
	// address. So it may belong to another cluster than the key.
	IsUnlisted bool

	// MayBeIngress means HOST:443, which is either an ingress or a native port.
	MayBeIngress bool

	hasScheme bool
}

// parseAddresses reads lists whose addresses are separated by commas or spaces.
func parseAddresses(lists []string, isNative bool) ([]Address, error) {
	var addresses []Address
	for _, text := range strings.Fields(strings.ReplaceAll(strings.Join(lists, " "), ",", " ")) {
		a, err := parseAddress(text, isNative)
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, a)
	}
	if len(lists) > 0 && addresses == nil {
		return nil, errors.New("the list of addresses names no server")
	}
	return addresses, nil
}

func parseAddress(text string, isNative bool) (Address, error) {
	full, hasScheme := text, strings.Contains(text, "://")
	if !hasScheme {
		full = "https://" + text
	}
	invalid := fmt.Errorf("%q is not the address of a server, such as https://10.0.0.1:7600", text)
	u, err := url.Parse(full)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return Address{}, invalid
	}
	if strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(u.Host, "[") {
		return Address{}, invalid
	}
	a := Address{Scheme: u.Scheme, Host: u.Hostname(), Prefix: strings.TrimRight(u.EscapedPath(), "/"), hasScheme: hasScheme}
	switch port, err := strconv.Atoi(u.Port()); {
	case u.Port() == "" && !hasScheme:
		a.Port = defaultPort
	case u.Port() == "" && a.Scheme == "http":
		a.Port = 80
	case u.Port() == "":
		a.Port = 443
	case err != nil || port < 1 || port > 65535:
		return Address{}, invalid
	case isNative && !hasScheme && port != 443: // that is a proxy's, and a firewall may drop 442
		a.Port, a.Fallback = port-1, port
	default:
		a.Port, a.Fallback = port, port-1
		a.MayBeIngress = isNative && !hasScheme
	}
	return a, nil
}

// IsLoopback reports whether the address is one of this machine.
func (a Address) IsLoopback() bool {
	return strings.EqualFold(a.Host, "localhost") || net.ParseIP(a.Host).IsLoopback()
}

// IsAmong reports whether a list has the same server, by its host and either port.
func (a Address) IsAmong(list []Address) bool {
	return slices.ContainsFunc(list, func(b Address) bool {
		isPortOfB := func(port int) bool { return port != 0 && (port == b.Port || port == b.Fallback) }
		return strings.EqualFold(a.Host, b.Host) && (isPortOfB(a.Port) || isPortOfB(a.Fallback))
	})
}

// HostPort returns the host with one of its ports.
func (a Address) HostPort(port int) string {
	return net.JoinHostPort(a.Host, strconv.Itoa(port))
}
