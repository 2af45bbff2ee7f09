package tenure

import (
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAddresses(t *testing.T) {
	for _, test := range []struct {
		text            string
		hasCA, isNative bool
		want            string // or "" for an error
	}{
		{"127.0.0.1:7601", false, false, "http://127.0.0.1:7601 7600"},
		{"127.0.0.1:7601", false, true, "http://127.0.0.1:7600 7601"},
		{"127.0.0.1:7601", true, false, "https://127.0.0.1:7601 7600"},
		{"http://[::1]:7601", false, true, "http://[::1]:7601 7600"},
		{"localhost", false, true, "http://localhost:7600 0"},
		{"locks.invalid", false, false, "https://locks.invalid:7600 0"},
		{"HTTPS://locks.invalid/api/", false, false, "https://locks.invalid:443/api 0"},
		{"http://locks.invalid", true, false, ""},
		{"ftp://locks.invalid", false, false, ""},
		{"locks.invalid:70000", false, false, ""},
		{"::1", false, false, ""},
		{":7600", false, false, ""},
	} {
		got := ""
		if a, err := parseAddress(test.text, test.hasCA, test.isNative); err == nil {
			got = fmt.Sprintf("%s://%s%s %d", a.scheme, a.hostPort(a.port), a.prefix, a.fallback)
		}
		if got != test.want {
			t.Errorf("%+v gives %q", test, got)
		}
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("TENURE_URLS", "")
	t.Setenv("TENURE_ENDPOINTS", `"a:7601, b:7601"`)
	t.Setenv("TENURE_ZONE", "\ufeffprod\r\n")
	expect := func(c Config, want string) {
		t.Helper()
		c = c.withDefaults()
		if got := fmt.Sprintln(c.URLs, c.isNative, c.Zone); strings.TrimSpace(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect(Config{}, "[a:7601 b:7601] true prod")
	expect(Config{URLs: []string{"c"}, Zone: "test"}, "[c] false test")
	t.Setenv("TENURE_URLS", "d")
	expect(Config{}, "[d] false prod")
	expect(Config{IgnoreEnv: true}, "[127.0.0.1:7600 127.0.0.1:7610 127.0.0.1:7620] false")
}

func TestBadConfigurationsAreRefused(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, config := range []Config{
		{URLs: []string{" "}}, {APIKey: "secret"}, {APIKey: "@" + missing}, {CA: missing},
		{CA: "-----BEGIN CERTIFICATE-----"}, {Patience: -time.Second},
	} {
		config.IgnoreEnv = true
		if _, err := New(config); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v gives %v", config, err)
		}
	}
}

func TestMistakesInFilesAreNamed(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for want, text := range map[string]string{"save it as UTF-8": "\xff\xfe-\x00", "truncated": "-----BEGIN CERTIFICATE-----\nMII"} {
		if err := os.WriteFile(filepath.Join(home, "ca"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := New(Config{CA: "~/ca", IgnoreEnv: true}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestACAFileIsReadAgain(t *testing.T) {
	secure := httptest.NewTLSServer(nil)
	secure.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	file := filepath.Join(t.TempDir(), "ca")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(string(certificate))
	config, err := newTLSConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	first := config()
	if write(""); config() != first {
		t.Error("an empty file has replaced the CA")
	}
	if write("# new\n" + string(certificate)); config() == first {
		t.Error("the new file is ignored")
	}
}

func TestAKeyFileIsReadAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("tnr_old\n")
	key, err := newAPIKey("@" + file)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"", "tnr_old"}, {"tnr_new", "tnr_new"}} {
		if write(step[0]); key() != step[1] {
			t.Errorf("the file %q gives %q", step[0], key())
		}
	}
}
