package tenure

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

const (
	developmentServers = "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620"
	defaultPort        = 7600
)

// An address tells where a server's HTTP port may be. Users may name either
// port of a server, and the HTTP port is one below the native one.
type address struct {
	scheme, host string
	prefix       string // the path at which a proxy serves the API
	port         int    // tried first
	fallback     int    // tried next, or 0
}

func parseAddress(text string, hasCA, isNative bool) (address, error) {
	full, hasScheme := text, strings.Contains(text, "://")
	if !hasScheme {
		full = "https://" + text
	}
	invalid := fmt.Errorf("%q is not the address of a server, such as https://10.0.0.1:7600", text)
	u, err := url.Parse(full)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return address{}, invalid
	}
	if strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(u.Host, "[") {
		return address{}, invalid
	}
	if hasCA && u.Scheme == "http" {
		return address{}, fmt.Errorf("%q has no TLS, but a CA is given: write https://", text)
	}
	a := address{scheme: u.Scheme, host: u.Hostname(), prefix: strings.TrimRight(u.EscapedPath(), "/")}
	if !hasScheme && !hasCA && isLoopback(a.host) {
		a.scheme = "http"
	}
	switch port, err := strconv.Atoi(u.Port()); {
	case u.Port() == "" && !hasScheme:
		a.port = defaultPort
	case u.Port() == "" && a.scheme == "http":
		a.port = 80
	case u.Port() == "":
		a.port = 443
	case err != nil || port < 1 || port > 65535:
		return address{}, invalid
	case isNative && !hasScheme:
		a.port, a.fallback = port-1, port
	default:
		a.port, a.fallback = port, port-1
	}
	return a, nil
}

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

func (a address) hostPort(port int) string {
	return net.JoinHostPort(a.host, strconv.Itoa(port))
}
