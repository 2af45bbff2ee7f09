package tenure

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Pairs describe a job for limits, or name a channel or a lock. Their values
// are any text, and need no quoting.
type Pairs map[string]string

// String returns the name of the lock on these pairs.
func (p Pairs) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		pairs = append(pairs, Quote(name)+"="+Quote(p[name]))
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

// object returns a copy that is not nil: a server takes null for an absent
// parameter.
func (p Pairs) object() map[string]string {
	object := map[string]string{}
	maps.Copy(object, p)
	return object
}

// Quote makes text a value for a selector, or a lock name that is taken as it
// is. Without it, a name that begins with a brace or a double quote may be read as
// pairs or as quoted text.
func Quote(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case unicode.IsControl(r):
			fmt.Fprintf(&b, `\u{%x}`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String() + `"`
}

func checkNames(names ...string) error {
	if len(names) == 0 {
		return errors.New("tenure: a claim needs the name of a lock")
	}
	for _, name := range names {
		if name == "" || !utf8.ValidString(name) {
			return fmt.Errorf("tenure: the name %q must be UTF-8, and not empty", name)
		}
	}
	return nil
}

// lockPath returns the address of a lock, with a verb such as ":done" or none.
// The name is in the query, where no proxy changes it.
func lockPath(name, verb string) string {
	return "/locks/-" + verb + "?name=" + escape(name)
}

// escape encodes text for a query, so that it also suits the path of an older
// server. Unlike [url.PathEscape], it encodes the colon, which would begin a verb.
func escape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}
