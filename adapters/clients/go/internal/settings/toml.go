package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An entry is a key of a TOML file, or the header of a table.
type entry struct {
	key   []string // its parts, with those of its table
	value any      // a string, a word, a []any, or nil for a header
	line  int
}

func (e entry) name() string { return strings.Join(e.key, ".") }

// A word is a boolean or a number, as it is written.
type word string

// The tokens of the part of TOML that a client's file may use.
var (
	blankToken   = regexp.MustCompile(`^(\s|#.*)*`)
	keyToken     = regexp.MustCompile(`^[\w-]+`)
	spaceToken   = regexp.MustCompile(`^[ \t]*`)
	wordToken    = regexp.MustCompile(`^(true|false|0[xob][[:xdigit:]_]+|[+-]?(inf|nan|(0|[1-9][\d_]*)(\.[\d_]+)?([eE][+-]?[\d_]+)?))`)
	literalToken = regexp.MustCompile(`^'[^'\n]*'`)
	basicToken   = regexp.MustCompile(`^"([^"\\\n]|\\[btnfr"\\uU])*"`)
	lineEndToken = regexp.MustCompile(`^[ \t]*(#.*)?(\r?\n|$)`)
)

var loneReturn = regexp.MustCompile(`\r[^\n]`)

// A parser's errors quote nothing of the text, which may have a secret.
type parser struct {
	text string
	at   int
}

func parseTOML(text string) ([]entry, error) {
	p := &parser{text: strings.TrimPrefix(text, "\ufeff")}
	if found := loneReturn.FindStringIndex(p.text); found != nil { // a comment would hide all further lines
		p.at = found[0]
		return nil, p.fail("it ends with CR alone: save the file with LF or CRLF")
	}
	var entries []entry
	var table []string
	for p.take(blankToken); p.at < len(p.text); p.take(blankToken) {
		isHeader := p.takeSign("[")
		e := entry{line: p.line(), key: p.takeKey()}
		var ok bool
		switch {
		case e.key != nil && isHeader && p.takeSign("]"):
			table, ok = e.key, true
		case e.key != nil && !isHeader && p.takeSign("="):
			p.take(spaceToken)
			e.key = slices.Concat(table, e.key)
			e.value, ok = p.takeValue()
		default:
			return nil, p.fail(`write a setting like zone = "prod"`)
		}
		if !ok || !lineEndToken.MatchString(p.text[p.at:]) {
			return nil, p.fail(`write the value as "text", 'text', true, false or ["text", "text"]`)
		}
		if slices.ContainsFunc(entries, func(earlier entry) bool { return slices.Equal(earlier.key, e.key) }) {
			return nil, p.fail(e.name() + " is set twice: remove one")
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// takeKey returns the parts between the dots of a key, or nil.
func (p *parser) takeKey() (key []string) {
	for key == nil || p.takeSign(".") {
		p.take(spaceToken)
		part, ok := p.takeString()
		if !ok {
			part = p.take(keyToken)
		}
		if p.take(spaceToken); part == "" {
			return nil
		}
		key = append(key, part)
	}
	return key
}

func (p *parser) takeValue() (_ any, ok bool) {
	if text := p.take(wordToken); text != "" {
		return word(text), true
	}
	if !p.takeSign("[") {
		return p.takeString()
	}
	list := []any{}
	for p.take(blankToken); !p.takeSign("]"); p.take(blankToken) {
		item, ok := p.takeValue()
		if !ok {
			return nil, false
		}
		list = append(list, item)
		if p.take(blankToken); !p.takeSign(",") {
			return list, p.takeSign("]")
		}
	}
	return list, true
}

func (p *parser) takeString() (_ string, ok bool) {
	if literal := p.take(literalToken); literal != "" {
		return literal[1 : len(literal)-1], true
	}
	text, err := strconv.Unquote(p.take(basicToken)) // Go has all escapes of TOML
	return text, err == nil
}

// take consumes and returns a token, or returns "".
func (p *parser) take(token *regexp.Regexp) string {
	found := token.FindString(p.text[p.at:])
	p.at += len(found)
	return found
}

func (p *parser) takeSign(sign string) bool {
	isNext := strings.HasPrefix(p.text[p.at:], sign)
	if isNext {
		p.at += len(sign)
	}
	return isNext
}

func (p *parser) line() int {
	return strings.Count(p.text[:p.at], "\n") + 1
}

func (p *parser) fail(advice string) error {
	return fmt.Errorf("line %d: %s", p.line(), advice)
}
