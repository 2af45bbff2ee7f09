package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
)

// A Key is an API key: tnr_SECRET_AUTHORITY.
type Key string

var (
	// A server ignores credentials of another form, and on loopback it then
	// allows everything.
	keyForm       = regexp.MustCompile(`^tnr_\w+$`)
	authorityForm = regexp.MustCompile(`^tnr_\w+_([[:xdigit:]]{32})$`)
	secretForm    = regexp.MustCompile(`tnr_\w+`)
)

// Authority returns the ID of the cluster's certificate authority in lower-case
// hex, or "" if the key names none.
func (k Key) Authority() string {
	if match := authorityForm.FindStringSubmatch(string(k)); match != nil {
		return strings.ToLower(match[1])
	}
	return ""
}

func (k Key) wasIssuedWithTLS() bool {
	return strings.HasPrefix(string(k), "tnr_715c1a55")
}

// readKey returns the given key, or that in @FILE.
func readKey(given string) (Key, error) {
	if file, ok := strings.CutPrefix(given, "@"); ok {
		text, err := ReadText(file)
		if err != nil {
			return "", fmt.Errorf("reading the API key: %w", err)
		}
		given = unquoted(string(text))
	}
	if !keyForm.MatchString(given) {
		return "", errors.New("the API key is not one of Tenure's, which begin with tnr_")
	}
	return Key(given), nil
}

// openKey returns a function that gives the current key.
func openKey(given string) (func() Key, error) {
	first, err := readKey(given)
	var last atomic.Value
	last.Store(first)
	return func() Key {
		if key, err := readKey(given); err == nil { // while the file is being replaced, the last key serves
			last.Store(key)
		}
		return last.Load().(Key)
	}, err
}

// withoutSecrets hides a key that stands in the wrong place.
func withoutSecrets(message string) string {
	return secretForm.ReplaceAllString(message, "tnr_…")
}
