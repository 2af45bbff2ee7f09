package tenure

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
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
// is. Without it, a name that begins with a brace or a double quote is read as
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
