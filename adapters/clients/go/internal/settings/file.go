package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// machineFile is a variable for tests.
var machineFile = "/etc/tenure/client.toml"

// readLogin reads what `tenure login` has stored.
func readLogin() (*source, error) {
	folder := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(folder) {
		home, _ := os.UserHomeDir() // without one, the path is not absolute
		folder = filepath.Join(home, ".config")
	}
	if !filepath.IsAbs(folder) {
		return &source{}, nil
	}
	s, err := readFile(filepath.Join(folder, "tenure", "client.toml"))
	if errors.As(err, new(*fs.PathError)) { // HOME may be that of another account
		return &source{}, nil
	}
	return s, err
}

func readMachineFile() (*source, error) {
	if path := env("TENURE_CLIENT_FILE"); path != "" {
		s, err := readFile(path)
		if err != nil {
			return nil, fmt.Errorf("TENURE_CLIENT_FILE: %w", err)
		}
		return s, nil
	}
	if _, err := os.Stat(machineFile); err != nil {
		return &source{}, nil
	}
	return readFile(machineFile)
}

func readFile(path string) (*source, error) {
	path, err := filepath.Abs(withHome(path)) // the program may change its directory
	if err != nil {
		return nil, err
	}
	text, err := ReadText(path)
	if err != nil {
		return nil, err
	}
	entries, err := parseTOML(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s, %w", path, err)
	}
	s := &source{file: path}
	for _, e := range entries {
		if err := s.set(e); err != nil {
			return nil, fmt.Errorf("%s, line %d: %s: %w", path, e.line, e.key, err)
		}
	}
	if file, ok := strings.CutPrefix(s.apiKey, "@"); ok && !filepath.IsAbs(withHome(file)) {
		s.apiKey = "@" + filepath.Join(filepath.Dir(path), file)
	}
	return s, nil
}

func (s *source) set(e entry) (err error) {
	switch e.key {
	case "endpoints":
		s.endpoints, err = addressesOf(e.value, true)
	case "urls":
		s.urls, err = addressesOf(e.value, false)
	case "api_key":
		s.apiKey, err = textOf(e.value)
	case "zone":
		s.zone, err = textOf(e.value)
	case "discovery":
		if s.discovery = parseSwitch(fmt.Sprint(e.value)); s.discovery == nil {
			err = errors.New("write true or false")
		}
	default:
		const known = "endpoints, urls, api_key, zone and discovery"
		s.warnings = append(s.warnings, withoutSecrets(fmt.Sprintf("%s, line %d: the key %q is ignored: there are %s", s.file, e.line, e.key, known)))
	}
	return err
}

func textOf(value any) (string, error) {
	text, ok := value.(string)
	if !ok {
		return "", errors.New("write a string in quotes")
	}
	return strings.TrimSpace(text), nil
}

func addressesOf(value any, isNative bool) ([]Address, error) {
	if list, ok := value.([]string); ok {
		return parseAddresses(list, isNative)
	}
	text, err := textOf(value)
	if text == "" {
		return nil, err
	}
	return parseAddresses([]string{text}, isNative)
}

// ReadText reads a file, whose path may begin with ~/ for the home directory.
func ReadText(path string) ([]byte, error) {
	text, err := os.ReadFile(withHome(path))
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, fmt.Errorf("%s is UTF-16: save it as UTF-8", path)
	}
	return text, err
}

func withHome(path string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		return home + path[1:]
	}
	return path
}
