package settings

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// machineFile is a variable for tests.
var machineFile = "/etc/tenure/client.toml"

// currentAccount is a variable for tests.
var currentAccount = user.Current

var settingNames = []string{"endpoints", "urls", "api_key", "zone", "discovery", "proxy"}

// readLogin reads what `tenure login` has stored.
func readLogin() (*source, error) {
	folder, name := env("XDG_CONFIG_HOME"), "tenure/client.toml"
	if !filepath.IsAbs(folder) {
		folder, _ = os.UserHomeDir() // without one, the path is not absolute
		name = ".config/" + name
	}
	if !filepath.IsAbs(folder) {
		// A service without HOME may rely on the machine's file, so it only gets a warning.
		if account, err := currentAccount(); err == nil {
			path := filepath.Join(account.HomeDir, name)
			if _, err := os.Stat(path); err == nil {
				const cure = "%s: HOME is not set: set it, or TENURE_ENDPOINTS and TENURE_ZONE"
				return &source{unreadable: fmt.Errorf(cure, path), isIgnoredLogin: true}, nil
			}
		}
		return &source{}, nil
	}
	s, err := readFile(filepath.Join(folder, name), false)
	if err == nil && s.unreadable != nil {
		_, refusal := os.Stat(folder + "/.")
		s.isIgnoredLogin = errors.Is(refusal, fs.ErrPermission)
	}
	return s, err
}

func readMachineFile() (*source, error) {
	path := clientFile()
	return readFile(cmp.Or(path, machineFile), path != "")
}

// readFile leaves it to its caller whether a file that cannot be read is an error.
func readFile(path string, mustExist bool) (*source, error) {
	path, err := filepath.Abs(withHome(path)) // the program may change its directory
	if err != nil {
		return nil, err
	}
	text, err := ReadText(path)
	switch isMissing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR); {
	case isMissing && mustExist:
		return nil, fmt.Errorf("TENURE_CLIENT_FILE: %w: name a file, or %s for none", err, os.DevNull)
	case isMissing:
		return &source{}, nil
	case errors.As(err, new(*fs.PathError)):
		return &source{unreadable: fmt.Errorf("%w: let this user read the file, or set TENURE_ENDPOINTS and TENURE_ZONE", err)}, nil
	case err != nil:
		return nil, err
	}
	entries, err := parseTOML(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s, %w", path, err)
	}
	s := &source{file: path}
	for _, e := range entries {
		if err := s.set(e); err != nil {
			return nil, fmt.Errorf("%s, line %d: %s: %w", path, e.line, e.name(), err)
		}
	}
	if file, ok := strings.CutPrefix(s.apiKey, "@"); ok && !filepath.IsAbs(withHome(file)) {
		s.apiKey = "@" + filepath.Join(filepath.Dir(path), file)
	}
	return s, nil
}

func (s *source) set(e entry) (err error) {
	isSetting := func(part string) bool { return slices.Contains(settingNames, part) }
	if (len(e.key) > 1 || e.value == nil) && slices.ContainsFunc(e.key, isSetting) {
		return errors.New("a setting cannot be in a table: write it without dots, above the first [table]")
	}
	switch e.name() {
	case "endpoints":
		s.endpoints, err = addressesOf(e.value, true)
	case "urls":
		s.urls, err = addressesOf(e.value, false)
	case "api_key":
		s.apiKey, err = textOf(e.value)
	case "proxy":
		s.proxy, err = textOf(e.value)
	case "zone":
		if s.zone, err = textOf(e.value); s.zone == "" {
			s.warn(e, "is empty, and so ignored: name a zone, or remove the line")
		}
	case "discovery":
		if s.discovery = parseSwitch(fmt.Sprint(e.value)); s.discovery == nil {
			err = errors.New("write true or false")
		}
	default:
		s.warn(e, "is ignored: remove it, or write one of "+strings.Join(settingNames, ", "))
	}
	return err
}

func (s *source) warn(e entry, text string) {
	s.warnings = append(s.warnings, withoutSecrets(fmt.Sprintf("%s, line %d: the key %q %s", s.file, e.line, e.name(), text)))
}

func textOf(value any) (string, error) {
	text, ok := value.(string)
	if !ok {
		return "", errors.New("write a string in quotes")
	}
	return strings.TrimSpace(text), nil
}

func addressesOf(value any, isNative bool) ([]Address, error) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	var texts []string
	for _, item := range list {
		text, err := textOf(item)
		if err != nil {
			return nil, err
		}
		if isList || text != "" {
			texts = append(texts, text)
		}
	}
	return parseAddresses(texts, isNative)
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
