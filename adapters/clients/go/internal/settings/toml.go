package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An entry is a key of a TOML file, whose value is a string, a bool or a []string.
type entry struct {
	key   string
	value any
	line  int
}

// The tokens of the part of TOML that a client's file may use.
var (
	blankToken   = regexp.MustCompile(`^(\s|#.*)*`)
	keyToken     = regexp.MustCompile(`^[\w-]+`)
	equalsToken  = regexp.MustCompile(`^[ \t]*=[ \t]*`)
	boolToken    = regexp.MustCompile(`^(true|false)`)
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
	for p.take(blankToken); p.at < len(p.text); p.take(blankToken) {
		e := entry{line: p.line()}
		var ok bool
		if e.key, ok = p.takeString(); !ok {
			e.key = p.take(keyToken)
		}
		if e.key == "" || p.take(equalsToken) == "" {
			return nil, p.fail(`write a setting like zone = "prod", without tables`)
		}
		if slices.ContainsFunc(entries, func(earlier entry) bool { return earlier.key == e.key }) {
			return nil, p.fail(e.key + " is set twice: remove one")
		}
		if e.value, ok = p.takeValue(); !ok || !lineEndToken.MatchString(p.text[p.at:]) {
			return nil, p.fail(`write the value as "text", 'text', true, false or ["text", "text"]`)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func (p *parser) takeValue() (_ any, ok bool) {
	if word := p.take(boolToken); word != "" {
		return word == "true", true
	}
	if !p.takeSign("[") {
		return p.takeString()
	}
	list := []string{}
	for p.take(blankToken); !p.takeSign("]"); p.take(blankToken) {
		text, ok := p.takeString()
		if !ok {
			return nil, false
		}
		list = append(list, text)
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
