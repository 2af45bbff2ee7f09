package settings

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// url.Parse would take the start of a password with a slash for a port, and quotes it in errors.
var proxyForm = regexp.MustCompile(`(?i)^(http://)?(?:([^/]*)@)?(\[[\da-f:.]+\]|[\w.-]+)(?::(\d+))?/?$`)

var percentEscape = regexp.MustCompile(`%[[:xdigit:]]{2}`)

// A Proxy is a forward proxy.
type Proxy struct {
	Host, Port    string
	Authorization string // the header Proxy-Authorization, or ""

	isFromEnv  bool
	exceptions []string // the entries of NO_PROXY
}

// String leaves out the credentials.
func (p *Proxy) String() string { return net.JoinHostPort(p.Host, p.Port) }

func httpsProxy() string { return cmp.Or(env("https_proxy"), env("HTTPS_PROXY")) }

// parseProxy reads the setting. It returns nil for direct connections.
func parseProxy(text string) (*Proxy, error) {
	p, origin := &Proxy{isFromEnv: strings.EqualFold(text, "env")}, "the proxy (Config.Proxy, TENURE_PROXY) is not env, none or"
	if p.isFromEnv {
		text, origin = httpsProxy(), "HTTPS_PROXY, which TENURE_PROXY=env selects, is not"
		p.exceptions = strings.Fields(strings.ReplaceAll(cmp.Or(env("no_proxy"), env("NO_PROXY")), ",", " "))
	}
	if text == "" || strings.EqualFold(text, "none") {
		return nil, nil
	}
	invalid := fmt.Errorf("%s an http:// URL: write http://[USER:PASSWORD@]HOST:PORT, and percent-encode the credentials", origin)
	match := proxyForm.FindStringSubmatch(text)
	if match == nil || match[1] == "" && match[4] == "" { // a word such as "true" is no host
		return nil, invalid
	}
	p.Host, p.Port = strings.Trim(match[3], "[]"), cmp.Or(match[4], "80")
	user, password, _ := strings.Cut(match[2], ":")
	credentials := percentEscape.ReplaceAllStringFunc(user+":"+password, func(escape string) string {
		decoded, _ := url.PathUnescape(escape) // it is well-formed
		return decoded
	})
	if port, _ := strconv.Atoi(p.Port); port < 1 || port > 65535 {
		return nil, invalid
	}
	if match[2] != "" {
		p.Authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
	}
	return p, nil
}

// Serves reports whether connections to an address pass the proxy, which may be nil.
// Without TLS, the proxy would see the API key.
func (p *Proxy) Serves(a Address) bool {
	return p != nil && a.Scheme == "https" && !(p.isFromEnv && a.IsLoopback()) && !slices.ContainsFunc(p.exceptions, a.matches)
}

// matches reports whether an entry of NO_PROXY covers the address.
func (a Address) matches(entry string) bool {
	if host, port, err := net.SplitHostPort(entry); err == nil {
		return (port == strconv.Itoa(a.Port) || port == strconv.Itoa(a.Fallback)) && a.matches(host)
	}
	if ip, err := netip.ParseAddr(a.Host); err == nil {
		network, _ := netip.ParsePrefix(entry) // a zero value matches nothing
		named, _ := netip.ParseAddr(strings.Trim(entry, "[]"))
		return entry == "*" || ip == named || network.Contains(ip)
	}
	domain := func(name string) string { return "." + strings.ToLower(strings.Trim(name, ".")) }
	return entry == "*" || strings.HasSuffix(domain(a.Host), domain(strings.TrimPrefix(entry, "*.")))
}
