package proxy

import (
	"iter"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpguts"
)

// field is one header.
type field struct {
	raw            string // one line with CRLF: as it was received, if that was well-formed
	name, value    string // the name is in lower case
	folded, hadNUL bool   // each has become a space
	nonASCII       bool   // in the name
}

// headScanner splits a head into headers, and repairs them as RFC 9112 allows in sections 2.2, 5.1 and 5.2,
// and RFC 9110 in section 5.5. It notes the repairs that could hide a second message.
type headScanner struct {
	text    strings.Builder // a copy of the head and then the names in lower case, so that all take one allocation
	rest    string
	bareCR  bool // was removed, or has become a space
	gap     bool // white space before a colon was removed
	skipped bool // a line that is no header
}

// start returns the first line without its end.
func (s *headScanner) start(head []byte) string {
	s.text.Grow(len(head) + min(len(head), 512))
	s.text.Write(head)
	s.rest = s.text.String()
	line, _ := s.line()
	return line
}

// line returns the next line without its end. raw has the end, and is empty if the line was changed.
func (s *headScanner) line() (line, raw string) {
	raw = s.rest[:strings.IndexByte(s.rest, '\n')+1]
	line, s.rest = trimLineEnd(raw), s.rest[len(raw):]
	if strings.IndexByte(line, '\r') >= 0 {
		s.bareCR = true
		return strings.ReplaceAll(strings.Trim(line, "\r"), "\r", " "), ""
	}
	return line, raw
}

func (s *headScanner) continues() bool { return s.rest != "" && isBlank(s.rest[0]) }

func (s *headScanner) unfold(line string) string {
	joined := []byte(line)
	for s.continues() {
		line, _ = s.line()
		joined = append(append(joined, ' '), trimBlanks(line)...)
	}
	return string(joined)
}

// next returns false after the last header.
func (s *headScanner) next() (field, bool) {
	for line, raw := s.line(); line != ""; line, raw = s.line() {
		folded := s.continues()
		if folded {
			line = s.unfold(line)
		}
		name, nonASCII := s.lowerName(line)
		gap, value, hasColon := strings.Cut(line[len(name):], ":")
		if name == "" || !hasColon || trimBlanks(gap) != "" {
			s.skipped = true
			continue
		}
		hadNUL := strings.IndexByte(value, 0) >= 0
		if hadNUL {
			value = strings.ReplaceAll(value, "\x00", " ")
		}
		if folded || hadNUL || gap != "" || len(raw) != len(line)+len("\r\n") {
			raw, s.gap = line[:len(name)]+":"+value+"\r\n", s.gap || gap != ""
		}
		return field{raw, name, trimBlanks(value), folded, hadNUL, nonASCII}, true
	}
	return field{}, false
}

// lowerName returns the name at the start of a line. It allows more than a token does.
func (s *headScanner) lowerName(line string) (lower string, nonASCII bool) {
	name := make([]byte, 0, 64)
	for i := 0; i < len(line) && line[i] > ' ' && line[i] != ':'; i++ {
		c := line[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		name, nonASCII = append(name, c), nonASCII || c > '~'
	}
	s.text.Write(name)
	return s.text.String()[s.text.Len()-len(name):], nonASCII
}

// asciiName returns the name that a receiver could read if it converts case or trims white space by Unicode's rules.
func asciiName(name string) string {
	return strings.Map(func(r rune) rune {
		if r = unicode.ToLower(unicode.ToUpper(r)); r > '~' {
			return -1
		}
		return r
	}, name)
}

// isVisible reports whether s is not empty, and has only visible ASCII characters.
func isVisible(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// with returns the header's line with another value.
func (h field) with(value string) string { return h.raw[:len(h.name)] + ": " + value + "\r\n" }

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

func isToken(s string) bool { return httpguts.ValidHeaderFieldName(s) }

func trimBlanks(s string) string {
	for s != "" && isBlank(s[0]) {
		s = s[1:]
	}
	for s != "" && isBlank(s[len(s)-1]) {
		s = s[:len(s)-1]
	}
	return s
}

// splitHead returns the first line of a valid head without its end, and the headers, which can be read once.
func splitHead(head []byte) (first string, fields iter.Seq[field]) {
	s := new(headScanner)
	return s.start(head), func(yield func(field) bool) {
		for h, more := s.next(); more && yield(h); {
			h, more = s.next()
		}
	}
}

// fieldOf returns the first value of a header in a valid head, or "".
func fieldOf(head []byte, name string) string {
	_, fields := splitHead(head)
	for h := range fields {
		if h.name == name {
			return h.value
		}
	}
	return ""
}

// withoutFields overwrites a valid head. The result lacks the named headers and the empty line.
func withoutFields(head []byte, names ...string) []byte {
	first, fields := splitHead(head)
	out := appendLine(head[:0], first)
	for h := range fields {
		if !slices.Contains(names, h.name) {
			out = append(out, h.raw...)
		}
	}
	return out
}
