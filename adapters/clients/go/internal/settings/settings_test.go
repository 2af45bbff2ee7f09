package settings

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

var (
	keyOfA    = "tnr_secret1_" + strings.Repeat("a", 32)
	secondOfA = "tnr_secret2_" + strings.Repeat("a", 32)
	keyOfB    = "tnr_secret3_" + strings.Repeat("b", 32)
)

// A machine has its own variables and files.
type machine struct {
	t     *testing.T
	root  string
	login string
}

func newMachine(t *testing.T) *machine {
	for _, name := range strings.Fields("URLS ENDPOINTS API_KEY CA ZONE DISCOVERY CLIENT_FILE") {
		t.Setenv("TENURE_"+name, "")
	}
	root, usual := t.TempDir(), machineFile
	t.Setenv("HOME", root)
	t.Setenv("XDG_CONFIG_HOME", "")
	machineFile = filepath.Join(root, "etc", "client.toml")
	t.Cleanup(func() { machineFile = usual })
	return &machine{t, root, filepath.Join(root, ".config", "tenure", "client.toml")}
}

func (m *machine) write(path string, lines ...string) {
	Expect(m.t, os.MkdirAll(filepath.Dir(path), 0o700), nil)
	Expect(m.t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600), nil)
}

// gives compares the first address, the key, the zone and the discovery.
func (m *machine) gives(arguments Arguments, want ...any) *Settings {
	m.t.Helper()
	s := Must(Load(arguments))
	a := s.Addresses[0]
	Equal(m.t, fmt.Sprintln(a.HostPort(a.Port), s.APIKey(), s.Zone, s.Discovery), fmt.Sprintln(want...))
	return s
}

func (m *machine) fails(arguments Arguments, parts ...string) {
	m.t.Helper()
	_, err := Load(arguments)
	Equal(m.t, err != nil, true)
	Mentions(m.t, err, parts...)
	Equal(m.t, strings.Contains(err.Error(), "secret1"), false)
}

func urls(list ...string) Arguments { return Arguments{URLs: list} }

func TestAddresses(t *testing.T) {
	newMachine(t)
	for _, test := range []struct {
		url, endpoint, ca, key string
		want                   string // or "" for an error
	}{
		{url: "127.0.0.1:7601", want: "http://127.0.0.1:7601 7600"},
		{endpoint: "127.0.0.1:7601", want: "http://127.0.0.1:7600 7601"},
		{url: "127.0.0.1:7601", ca: "ca", want: "https://127.0.0.1:7601 7600"},
		{url: "127.0.0.1:7601", key: "tnr_715c1a55", want: "https://127.0.0.1:7601 7600"},
		{url: "http://127.0.0.1:7601", key: "tnr_715c1a55", want: "http://127.0.0.1:7601 7600"},
		{endpoint: "http://[::1]:7601", want: "http://[::1]:7601 7600"},
		{endpoint: "localhost", want: "http://localhost:7600 0"},
		{url: "locks.invalid", want: "https://locks.invalid:7600 0"},
		{url: "HTTPS://locks.invalid/api/", want: "https://locks.invalid:443/api 0"},
		{url: "http://locks.invalid", ca: "ca"},
		{url: "ftp://locks.invalid"}, {url: "locks.invalid:70000"}, {url: "::1"}, {url: ":7600"}, {url: ","},
	} {
		t.Setenv("TENURE_URLS", test.url)
		t.Setenv("TENURE_ENDPOINTS", test.endpoint)
		got := ""
		if s, err := Load(Arguments{CA: test.ca, APIKey: test.key}); err == nil {
			a := s.Addresses[0]
			got = fmt.Sprintf("%s://%s%s %d", a.Scheme, a.HostPort(a.Port), a.Prefix, a.Fallback)
		}
		if got != test.want {
			t.Errorf("%+v gives %q", test, got)
		}
	}
}

func TestEachSettingComesFromTheFirstSourceThatHasIt(t *testing.T) {
	m := newMachine(t)
	Equal(t, m.gives(Arguments{}, "127.0.0.1:7600", "", "", true).IsDefault, true)
	m.write(filepath.Join(m.root, "etc", "job.key"), keyOfA, "")
	m.write(machineFile, `endpoints = ["e:7601"]`, `urls = "https://u:443, v"`, `api_key = "@job.key"`, `zone = "etc"`, "discovery = false")
	Equal(t, m.gives(Arguments{}, "u:443", keyOfA, "etc", false).IsDefault, false)
	m.write(m.login, `endpoints = "login:7601"`, `discovery = "ON"`)
	m.gives(Arguments{}, "login:7600", keyOfA, "etc", true)
	t.Setenv("TENURE_ENDPOINTS", `"a:7601, b:7601"`)
	t.Setenv("TENURE_ZONE", "\ufeffprod\r\n")
	t.Setenv("TENURE_DISCOVERY", "0")
	Equal(t, len(m.gives(Arguments{}, "a:7600", keyOfA, "prod", false).Addresses), 2)
	t.Setenv("TENURE_URLS", "d")
	m.gives(Arguments{}, "d:7600", keyOfA, "prod", false)
	on := true
	m.gives(Arguments{URLs: []string{"c"}, APIKey: secondOfA, Zone: "test", Discovery: &on}, "c:7600", secondOfA, "test", true)
	m.gives(Arguments{IgnoreEnv: true}, "127.0.0.1:7600", "", "", true)
}

func TestAFileAboutAnotherClusterIsSkipped(t *testing.T) {
	m := newMachine(t)
	m.write(m.login, `endpoints = ["a:7601", "127.0.0.1:7601"]`, `api_key = "`+keyOfA+`"`, `zone = "prod"`)
	m.gives(Arguments{APIKey: secondOfA}, "a:7600", secondOfA, "prod", true)
	Mentions(t, m.gives(Arguments{APIKey: keyOfB}, "127.0.0.1:7600", keyOfB, "", true).Warnings, m.login, "its zone prod does not apply")
	Equal(t, len(m.gives(Arguments{APIKey: keyOfB, Zone: "own"}, "127.0.0.1:7600", keyOfB, "own", true).Warnings), 0)
	m.gives(Arguments{URLs: []string{"b"}, APIKey: keyOfB}, "b:7600", keyOfB, "", true)
	m.gives(Arguments{URLs: []string{"b", "a"}, APIKey: keyOfB}, "b:7600", keyOfB, "prod", true) // as during a rotation
	Equal(t, m.gives(urls("http://127.0.0.1:7600"), "127.0.0.1:7600", keyOfA, "prod", true).Addresses[0].IsUnlisted, false)
	Equal(t, m.gives(urls("b"), "b:7600", keyOfA, "prod", true).Addresses[0].IsUnlisted, true)
	m.write(m.login, `api_key = "`+keyOfA+`"`)
	Equal(t, m.gives(Arguments{}, "127.0.0.1:7600", keyOfA, "", true).Addresses[0].IsUnlisted, true)
}

func TestTheZoneOfAFileAppliesToLoopbackButItsOtherSettingsDoNot(t *testing.T) {
	m := newMachine(t)
	m.write(machineFile, `endpoints = "127.0.0.1:7601"`, `api_key = "`+keyOfA+`"`, `zone = "prod"`, `discovery = "No"`)
	t.Setenv("TENURE_ZONE", " ")
	Equal(t, m.gives(urls("localhost"), "localhost:7600", "", "prod", true).DoubtfulZoneFile, machineFile)
	Equal(t, m.gives(urls("localhost", "a"), "localhost:7600", "", "prod", true).DoubtfulZoneFile, "")
	Equal(t, m.gives(urls("127.0.0.1"), "127.0.0.1:7600", keyOfA, "prod", false).DoubtfulZoneFile, "")
	Equal(t, m.gives(Arguments{URLs: []string{"localhost"}, Zone: "own"}, "localhost:7600", "", "own", true).DoubtfulZoneFile, "")
	Mentions(t, m.gives(Arguments{URLs: []string{"localhost"}, APIKey: keyOfB}, "localhost:7600", keyOfB, "", true).Warnings, "zone prod")

	m.write(m.login, `api_key = "`+keyOfB+`"`, `zone = "staging"`)
	Mentions(t, m.gives(urls("127.0.0.1"), "127.0.0.1:7600", keyOfA, "prod", false).Warnings, m.login, "zone staging")
	m.write(m.login, `zone = ""`)
	Mentions(t, m.gives(Arguments{}, "127.0.0.1:7600", keyOfA, "prod", false).Warnings, m.login, `"zone" is empty`)
}

func TestAnUnreadableFileIsAnErrorUnlessTheAddressesAndTheZoneAreKnown(t *testing.T) {
	m := newMachine(t)
	for _, file := range []string{machineFile, m.login} {
		Expect(t, os.MkdirAll(file, 0o700), nil) // even root cannot read a folder
		m.fails(urls("a"), file, "TENURE_ZONE")
		m.fails(Arguments{Zone: "prod"}, file)
		Equal(t, len(m.gives(Arguments{URLs: []string{"a"}, Zone: "prod"}, "a:7600", "", "prod", true).Warnings), 0)
	}
}

func TestWhichFilesMayBeMissing(t *testing.T) {
	m := newMachine(t)
	m.write(filepath.Join(m.root, ".config")) // a file in place of a folder
	m.write(machineFile, `endpoints = "a"`, `api_key = "@missing"`)
	m.fails(Arguments{}, machineFile, "missing")
	m.gives(Arguments{APIKey: keyOfA}, "a:7600", keyOfA, "", true)
	t.Setenv("TENURE_CLIENT_FILE", os.DevNull)
	m.gives(Arguments{}, "127.0.0.1:7600", "", "", true)

	t.Chdir(m.root)
	m.write(filepath.Join(m.root, "xdg", "tenure", "client.toml"), `zone = "xdg"`)
	for folder, zone := range map[string]string{"xdg": "", filepath.Join(m.root, "xdg"): "xdg"} {
		t.Setenv("XDG_CONFIG_HOME", folder)
		m.gives(Arguments{}, "127.0.0.1:7600", "", zone, true)
	}
	t.Setenv("TENURE_CLIENT_FILE", "missing")
	m.fails(Arguments{}, "TENURE_CLIENT_FILE", "missing")
}

func TestTheFormatOfAFile(t *testing.T) {
	m := newMachine(t)
	m.write(m.login, "\ufeff# a comment\r", "endpoints = [ # the servers\r", `  'a:7601', # "first"`, `  "b:7601",`, "]\r",
		`"zone"="pr\u00f6d#1" # a comment`, "urls = []", `endpoint = 'C:\x'`, keyOfA+" = true",
		"patience = 30", "a . 'b' = [-1.5e3, [true]]", "discovery = 1", "[other]", "patience = 0x1f")
	s := m.gives(Arguments{}, "a:7600", "", "pröd#1", true)
	Mentions(t, s.Warnings, m.login, `line 8: the key "endpoint"`, `"patience"`, `"a.b"`, `"other"`, `"other.patience"`)
	Equal(t, strings.Contains(fmt.Sprint(s.Warnings), "secret1"), false)
	for _, line := range []string{
		"[client", "[zone]", "[a] b", "a = 30s", "zone", "zone = prod", `zone = "prod`, `zone = "a" "b"`, `zone = """a"""`, `zone = "\x41"`, "zone = true", "zone = 7", `default.zone = "c"`, `zone.a = "c"`, "discovery = 2", "urls = [1]",
		`urls = ["a" "b"]`, `urls = ["a"`, "urls = [,]", "urls = false", `urls = "ftp://a"`, `discovery = "maybe"`, "discovery = falsehood", `known = "again"`,
		"api_key = " + keyOfA, `api_key = ["` + keyOfA + `"]`, `urls = "` + keyOfA + `:x"`,
	} {
		m.write(m.login, `known = ""`, line)
		m.fails(Arguments{}, m.login+", line 2")
	}
	m.write(m.login, "[default]", `zone = "prod"`)
	m.fails(Arguments{}, m.login+", line 2", "table")
	m.write(m.login, "\xff\xfez\x00")
	m.fails(Arguments{}, "UTF-16")
	m.write(m.login, "# a comment\rzone = 'prod'\r")
	m.fails(Arguments{}, "line 1", "CRLF")
}

func TestBadSettingsAreRefused(t *testing.T) {
	m := newMachine(t)
	m.fails(urls(" "), "no server")
	m.fails(Arguments{APIKey: "secret1"}, "begin with tnr_")
	m.fails(Arguments{APIKey: "@" + keyOfA}, "reading the API key")
	t.Setenv("TENURE_DISCOVERY", "maybe")
	m.fails(Arguments{}, "TENURE_DISCOVERY")
}

func TestAKeyFileIsReadAgain(t *testing.T) {
	m := newMachine(t)
	file := filepath.Join(m.root, "key")
	m.write(file, "tnr_old", "")
	s := Must(Load(Arguments{APIKey: "@~/key"}))
	m.write(file, "")
	Equal(t, s.APIKey(), "tnr_old")
	m.write(file, "tnr_new")
	Equal(t, s.APIKey(), "tnr_new")
}

func TestALoginThatIsIgnoredForLackOfHomeGetsAWarning(t *testing.T) {
	m := newMachine(t)
	t.Setenv("HOME", "")
	currentAccount = func() (*user.User, error) { return &user.User{HomeDir: m.root}, nil }
	t.Cleanup(func() { currentAccount = user.Current })
	Equal(t, len(Must(Load(Arguments{})).Warnings), 0)
	m.write(m.login, `zone = "prod"`)
	Equal(t, strings.Contains(Must(Load(Arguments{})).Warnings[0], "HOME is not set"), true)
}
