// Package settings finds a client's cluster: in its arguments, the environment,
// the user's login, and the machine's file.
package settings

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const developmentServers = "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620"

// Arguments are the settings that a program gives. Zero values are absent.
type Arguments struct {
	URLs             []string
	APIKey, CA, Zone string
	Discovery        *bool
	Proxy            string
	IgnoreEnv        bool
	IgnoreIsolation  bool
}

// Settings are what all sources say together.
type Settings struct {
	Addresses []Address
	IsDefault bool       // no source has addresses
	APIKey    func() Key // returns the current one, or ""
	CA, Zone  string
	Discovery bool
	Warnings  []string

	ignoresIsolation bool
	hasURLsArgument  bool // the program has given the addresses, and not a variable or file

	Proxy             *Proxy // or nil
	IgnoresHTTPSProxy bool   // that variable is set, and no source has the setting

	// DoubtfulZoneFile is the file that names the zone, if all addresses are on loopback
	// and it lists none. A development server there need not have that zone.
	DoubtfulZoneFile string
}

// A source is the arguments, the environment or a file. Zero values are absent.
type source struct {
	urls, endpoints  []Address
	apiKey, ca, zone string
	discovery        *bool
	proxy            string
	file             string // its path, if it is a file
	warnings         []string
	followsAddresses bool  // an earlier source has given them
	unreadable       error // why its file could not be read
	isIgnoredLogin   bool  // the process has no HOME, or may not enter it
}

// Load takes each setting from the first source that has it.
// Neither an error nor a warning shows the secret of a key.
func Load(arguments Arguments) (*Settings, error) {
	s, err := merge(arguments)
	if err != nil && secretForm.MatchString(err.Error()) {
		return nil, errors.New(withoutSecrets(err.Error()))
	}
	return s, err
}

func merge(arguments Arguments) (*Settings, error) {
	sources, err := readSources(arguments)
	if err != nil {
		return nil, err
	}
	s := &Settings{APIKey: func() Key { return "" }, hasURLsArgument: sources[0].urls != nil, ignoresIsolation: arguments.IgnoreIsolation}
	var keySource, proxySource *source
	var discovery *bool
	for _, from := range sources {
		s.Warnings = append(s.Warnings, from.warnings...)
		from.followsAddresses = s.Addresses != nil
		addsMore := s.Addresses == nil || discovery == nil && from.discovery != nil || proxySource == nil && from.proxy != ""
		if from.file != "" && (s.isTestServerFor(from) || addsMore && s.isOfAnotherCluster(from)) {
			continue
		}
		if s.Addresses == nil {
			s.Addresses = from.addresses()
		}
		if keySource == nil && from.apiKey != "" {
			keySource = from
			if s.APIKey, err = openKey(from.apiKey); err != nil {
				return nil, from.blame(err)
			}
		}
		if proxySource == nil && from.proxy != "" {
			proxySource = from
			if s.Proxy, err = parseProxy(from.proxy); err != nil {
				return nil, from.blame(err)
			}
		}
		s.CA, discovery = cmp.Or(s.CA, from.ca), cmp.Or(discovery, from.discovery)
	}
	s.Discovery = discovery == nil || *discovery
	s.IgnoresHTTPSProxy = proxySource == nil && !arguments.IgnoreEnv && httpsProxy() != ""
	zoneSource, err := s.chooseZone(sources)
	if err != nil {
		return nil, err
	}
	if s.IsDefault = s.Addresses == nil; s.IsDefault {
		s.Addresses, _ = parseAddresses([]string{developmentServers}, false) // they are well-formed
	}
	if !slices.ContainsFunc(s.Addresses, func(a Address) bool { return !a.IsLoopback() || zoneSource.lists(a) }) {
		s.DoubtfulZoneFile = zoneSource.file
	}
	return s, s.completeAddresses(keySource)
}

// chooseZone takes the first zone, and returns its source. Jobs in two zones do not
// exclude each other, so it passes over no file in silence.
func (s *Settings) chooseZone(sources []*source) (*source, error) {
	chosen := &source{}
	for _, from := range sources {
		switch isNeeded := s.Zone == "" || !from.followsAddresses; {
		case isNeeded && from.isIgnoredLogin:
			s.Warnings = append(s.Warnings, fmt.Sprintf("the login is skipped, and any zone in it: %v", from.unreadable))
		case isNeeded && from.unreadable != nil:
			return nil, from.unreadable
		case s.Zone != "" || from.zone == "":
		case from.file != "" && s.isOfAnotherCluster(from):
			const skipped = "%s is skipped, because its API key is of another cluster: its zone %s does not apply. Set TENURE_ZONE to choose the zone"
			s.Warnings = append(s.Warnings, withoutSecrets(fmt.Sprintf(skipped, from.file, from.zone)))
		default:
			s.Zone, chosen = from.zone, from
		}
	}
	return chosen, nil
}

// isTestServerFor reports whether an earlier source names a server on loopback
// that a file does not list.
func (s *Settings) isTestServerFor(file *source) bool {
	return slices.ContainsFunc(s.Addresses, func(a Address) bool { return a.IsLoopback() && !file.lists(a) })
}

// isOfAnotherCluster compares the key in use with that of a file, which the user need
// not be able to read. While the token key is rotated, the keys of one cluster name
// two authorities, so the addresses must differ too.
func (s *Settings) isOfAnotherCluster(file *source) bool {
	own := s.APIKey().Authority()
	if own == "" || slices.ContainsFunc(s.Addresses, file.lists) {
		return false
	}
	other, err := readKey(file.apiKey)
	return err == nil && other.Authority() != "" && other.Authority() != own
}

// completeAddresses decides what depends on the CA and the API key.
func (s *Settings) completeAddresses(keySource *source) error {
	needsTLS := s.CA != "" || s.APIKey().wasIssuedWithTLS()
	for at := range s.Addresses {
		a := &s.Addresses[at]
		if s.CA != "" && a.Scheme == "http" {
			return fmt.Errorf("http://%s has no TLS, but a CA is given: write https://", a.HostPort(a.Port))
		}
		if !a.hasScheme && !needsTLS && a.IsLoopback() {
			a.Scheme = "http"
		}
		a.IsUnlisted = keySource != nil && keySource.file != "" && !keySource.lists(*a)
	}
	return nil
}

func readSources(arguments Arguments) ([]*source, error) {
	urls, err := parseAddresses(arguments.URLs, false)
	given := &source{urls: urls, apiKey: unquoted(arguments.APIKey), ca: arguments.CA, zone: arguments.Zone, discovery: arguments.Discovery}
	given.proxy = unquoted(arguments.Proxy)
	sources := []*source{given}
	if err != nil || arguments.IgnoreEnv {
		return sources, err
	}
	environment, err := readEnvironment(urls == nil)
	if err != nil {
		return nil, err
	}
	// The real cluster's zone and credentials would fail at a test server.
	if all := slices.Concat(urls, environment.addresses()); IsIsolated() && len(all) > 0 && firstRealAddress(all) == "" {
		return append(sources, &source{urls: all}), nil
	}
	login, err := readLogin()
	if err != nil {
		return nil, err
	}
	machine, err := readMachineFile()
	return append(sources, environment, login, machine), err
}

func readEnvironment(needsAddresses bool) (s *source, err error) {
	s = &source{apiKey: env("TENURE_API_KEY"), ca: env("TENURE_CA"), zone: env("TENURE_ZONE"), proxy: env("TENURE_PROXY")}
	if text := env("TENURE_DISCOVERY"); text != "" {
		if s.discovery = parseSwitch(text); s.discovery == nil {
			return nil, fmt.Errorf("TENURE_DISCOVERY is %q: set it to true or false", text)
		}
	}
	switch urls, endpoints := env("TENURE_URLS"), env("TENURE_ENDPOINTS"); {
	case needsAddresses && urls != "":
		s.urls, err = parseAddresses([]string{urls}, false)
	case needsAddresses && endpoints != "":
		s.endpoints, err = parseAddresses([]string{endpoints}, true)
	}
	return s, err
}

func (s *source) addresses() []Address {
	if s.urls != nil {
		return s.urls
	}
	return s.endpoints
}

func (s *source) lists(a Address) bool {
	return a.IsAmong(s.urls) || a.IsAmong(s.endpoints)
}

// blame names the file that has caused an error.
func (s *source) blame(err error) error {
	if s.file == "" {
		return err
	}
	return fmt.Errorf("%s: %w", s.file, err)
}

// parseSwitch returns nil if the text is neither on nor off.
func parseSwitch(text string) *bool {
	isOn, ok := map[string]bool{"true": true, "yes": true, "on": true, "1": true, "false": false, "no": false, "off": false, "0": false}[strings.ToLower(text)]
	if !ok {
		return nil
	}
	return &isOn
}

func env(name string) string {
	return unquoted(os.Getenv(name))
}

// unquoted removes the spaces, byte order mark and quotes that editors and
// environment files leave around a value.
func unquoted(text string) string {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if n := len(text); n >= 2 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return text[1 : n-1]
	}
	return text
}
