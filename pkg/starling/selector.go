package starling

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Selector matches machines by name, region, zone, rack and custom tags. Its text consists of terms joined by "and":
// `role == web and zone != b and rack in (r1, r2)`. A value needs single or double quotes if it has characters other
// than letters, digits and "_.:/-". The empty selector matches every machine.
type Selector struct {
	terms        []term
	alternatives AnyOf // if there are any, one must match too; see DeploySpec.Placement
}

type term struct {
	key    string
	negate bool
	values []string
}

func (t *term) equal(o term) bool {
	return t.key == o.key && t.negate == o.negate && slices.Equal(t.values, o.values)
}

// MaxSelectorBytes bounds a selector's text.
const MaxSelectorBytes = 1000

const selectorField = "deploy.targets"

// ParseSelector parses a selector of at most MaxSelectorBytes. A syntax error gives the position and the reason.
func ParseSelector(s string) (Selector, error) {
	var sel Selector
	if len(s) > MaxSelectorBytes {
		return sel, Invalidf(selectorField, "longer than %d bytes", MaxSelectorBytes)
	}
	p := selectorParser{text: s}
	for tok := p.next(false); tok.kind != tokenEnd; tok = p.next(false) {
		if len(sel.terms) > 0 {
			if !tok.isAnd() {
				return Selector{}, p.refuse(tok, "terms must be joined with `and`")
			}
			tok = p.next(false)
		}
		t, err := p.term(tok)
		if err != nil {
			return Selector{}, err
		}
		sel.terms = append(sel.terms, t)
	}
	return sel, nil
}

type tokenKind int

const (
	tokenEnd      tokenKind = iota
	tokenWord               // without quotes
	tokenQuoted             // text is what stands between the quotes
	tokenUnclosed           // an unterminated quote
	tokenCompare            // == or !=
	tokenOpen
	tokenClose
	tokenComma
	tokenOther // any other character, or &&
)

// token is a lexical token of a selector that starts at byte offset at.
type token struct {
	kind tokenKind
	text string
	at   int
}

func (t token) isAnd() bool {
	return t.kind == tokenWord && t.text == "and" || t.kind == tokenOther && t.text == "&&"
}

func (t token) is(word string) bool { return t.kind == tokenWord && t.text == word }

// selectorParser is a single-pass parser for selectors.
type selectorParser struct {
	text string
	at   int
}

// next returns the next token. In a list, a word may contain anything except spaces, commas, brackets, and a leading
// or trailing quote.
func (p *selectorParser) next(inList bool) token {
	p.at = len(p.text) - len(strings.TrimLeftFunc(p.text[p.at:], unicode.IsSpace))
	rest := p.text[p.at:]
	t := token{at: p.at}
	if rest == "" {
		return t
	}
	size := 1
	t.text = rest[:1]
	switch c := rest[0]; {
	case c == '(' || c == '[':
		t.kind = tokenOpen
	case c == ')' || c == ']':
		t.kind = tokenClose
	case c == ',':
		t.kind = tokenComma
	case c == '\'' || c == '"':
		t.kind = tokenUnclosed
		if end := strings.IndexByte(rest[1:], c); end >= 0 {
			t.kind, t.text = tokenQuoted, rest[1:1+end]
			size = len(t.text) + 2
		}
	case inList:
		t.kind, t.text = tokenWord, rest[:lengthOf(rest, func(r rune) bool { return !unicode.IsSpace(r) && !strings.ContainsRune(",()[]", r) })]
		size = len(t.text)
	case isWordRune(rune(c)):
		t.kind, t.text = tokenWord, rest[:lengthOf(rest, isWordRune)]
		size = len(t.text)
	case strings.HasPrefix(rest, "==") || strings.HasPrefix(rest, "!="):
		t.kind, t.text, size = tokenCompare, rest[:2], 2
	case strings.HasPrefix(rest, "&&"):
		t.kind, t.text, size = tokenOther, rest[:2], 2
	default:
		t.kind = tokenOther
		_, size = utf8.DecodeRuneInString(rest)
		t.text = rest[:size]
	}
	p.at += size
	return t
}

// lengthOf returns the length in bytes of the longest prefix of s whose runes satisfy belongs.
func lengthOf(s string, belongs func(rune) bool) int {
	if n := strings.IndexFunc(s, func(r rune) bool { return !belongs(r) }); n >= 0 {
		return n
	}
	return len(s)
}

// isWordRune reports whether a word may hold r outside lists and without quotes.
func isWordRune(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("_.:/-", r)
}

// refuse returns a syntax error that quotes the text starting at t.
func (p *selectorParser) refuse(t token, format string, args ...any) error {
	why := fmt.Sprintf(format, args...)
	if t.at >= len(p.text) {
		return Invalidf(selectorField, "unexpected end after %#.60q: %s", p.text, why)
	}
	return Invalidf(selectorField, "syntax error at character %d, %#.60q: %s", utf8.RuneCountInString(p.text[:t.at])+1, p.text[t.at:], why)
}

// term parses a term whose first token, key, has been read.
func (p *selectorParser) term(key token) (term, error) {
	t := term{key: key.text}
	if key.kind != tokenWord {
		return t, p.refuse(key, "a term begins with name, region, zone, rack or a tag name, without quotes, as in `role == web`")
	}
	op := p.next(false)
	switch {
	case op.kind == tokenCompare:
		t.negate = op.text == "!="
		v := p.next(false)
		if v.kind != tokenWord && v.kind != tokenQuoted && v.kind != tokenUnclosed {
			return t, p.refuse(v, "%s takes one value: a word, or any text in quotes", op.text)
		}
		return t, p.add(&t, v)
	case op.is("not"):
		t.negate = true
		if op = p.next(false); !op.is("in") {
			return t, p.refuse(op, "`not` must be followed by `in`, as in `rack not in (r1, r2)`")
		}
	case !op.is("in"):
		return t, p.refuse(op, "%.60s must be followed by ==, !=, in or not in", key.text)
	}
	return t, p.list(&t)
}

// list reads the values of `in`, with their brackets.
func (p *selectorParser) list(t *term) error {
	open := p.next(false)
	if open.kind != tokenOpen {
		return p.refuse(open, "`in` takes a list in brackets, as in `rack in (r1, r2)`")
	}
	want := map[string]string{"(": ")", "[": "]"}[open.text]
	separated := true
	for {
		v := p.next(true)
		switch {
		case v.kind == tokenEnd:
			return p.refuse(open, "the list is not closed: %s is missing", want)
		case v.kind == tokenClose && v.text != want:
			return p.refuse(v, "the list begins with %s and must end with %s", open.text, want)
		case v.kind == tokenClose && len(t.values) == 0:
			return p.refuse(open, "the list is empty")
		case v.kind == tokenClose:
			return nil
		case v.kind == tokenComma:
			separated = true
			continue
		case !separated:
			return p.refuse(v, "separate values with commas; quote a value that contains spaces")
		}
		if err := p.add(t, v); err != nil {
			return err
		}
		separated = false
	}
}

// add appends a value to t. It rejects a value that contains ` and `: usually the closing quote is misplaced, and
// releases without quoted values would end the term there.
func (p *selectorParser) add(t *term, v token) error {
	next, _ := utf8.DecodeRuneInString(p.text[p.at:])
	switch {
	case v.kind == tokenUnclosed:
		return p.refuse(v, "the quote is not closed")
	case v.kind == tokenOpen:
		return p.refuse(v, "a value that contains a bracket must be quoted")
	case v.kind == tokenWord && strings.ContainsAny(v.text[len(v.text)-1:], `'"`):
		return p.refuse(v, "closing quote without an opening quote")
	case v.text == "":
		return p.refuse(v, "the value is empty")
	case v.kind == tokenQuoted && joinsTerms(v.text):
		return p.refuse(v, "`and` joins terms and cannot appear inside quotes: close the quote before it")
	case v.kind == tokenQuoted && p.at < len(p.text) && !unicode.IsSpace(next) && !strings.ContainsRune(",()[]&", next):
		return p.refuse(v, "unexpected text directly after the closing quote")
	}
	t.values = append(t.values, v.text)
	return nil
}

// joinsTerms reports whether s contains `and` or `&&` between spaces.
func joinsTerms(s string) bool {
	words := strings.Fields("x" + s + "x") // the padding prevents a match at either end
	return slices.Contains(words, "and") || slices.Contains(words, "&&")
}

// Matches reports whether the selector chooses n.
func (s Selector) Matches(n *Node) bool {
	for i := range s.terms {
		if !s.terms[i].matches(n) {
			return false
		}
	}
	return len(s.alternatives) == 0 || s.alternatives.Matches(n)
}

// RequiredValues yields the key and the values of each term with == or in. The values must not be modified.
func (s Selector) RequiredValues() iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		for _, t := range s.terms {
			if !t.negate && !yield(t.key, t.values) {
				return
			}
		}
	}
}

// SelectorValue returns what a selector's key stands for on a node.
func SelectorValue(n *Node, key string) string { return n.value(key) }

func (t *term) matches(n *Node) bool { return slices.Contains(t.values, n.value(t.key)) != t.negate }

// value returns n's value for a selector key, or "" if n has no such tag.
func (n *Node) value(key string) string {
	switch key {
	case "name":
		return n.Name
	case "region":
		return n.Region
	case "zone":
		return n.Zone
	case "rack":
		return n.Rack
	}
	return n.Tags[key]
}

// String returns the selector's normal form, which ParseSelector parses back to s. Releases without quoted values
// parse it the same way, unless a value contains commas, brackets or quotes.
func (s Selector) String() string {
	terms := make([]string, len(s.terms))
	for i := range s.terms {
		terms[i] = s.terms[i].String()
	}
	if len(s.alternatives) == 0 {
		return strings.Join(terms, " and ")
	}
	var alternatives []string
	for _, a := range s.alternatives {
		alternatives = append(alternatives, a.String())
	}
	return placementText(strings.Join(terms, " and "), alternatives)
}

func (t *term) String() string {
	one, many := " == ", " in ("
	if t.negate {
		one, many = " != ", " not in ("
	}
	if len(t.values) == 0 { // only releases of level 2 accepted an empty list
		return t.key + many + ")"
	}
	if v := t.values[0]; len(t.values) == 1 && (lengthOf(v, isWordRune) == len(v) || strings.ContainsAny(v, ",)]")) {
		return t.key + one + quoted(v)
	}
	values := make([]string, len(t.values))
	for i, v := range t.values {
		values[i] = quoted(v)
	}
	return t.key + many + strings.Join(values, ", ") + ")"
}

// quoted returns v, in quotes if it needs them.
func quoted(v string) string {
	switch {
	case lengthOf(v, isWordRune) == len(v):
		return v
	case !strings.Contains(v, `"`):
		return `"` + v + `"`
	case !strings.Contains(v, "'"):
		return "'" + v + "'"
	}
	return v // a word of a list, with quotes of both kinds inside it
}

// ExcludesRegion reports whether the selector's terms on the key "region" rule out every machine
// of a region. Other keys prove nothing: a matching machine could join any region.
func (s Selector) ExcludesRegion(region string) bool {
	n := Node{Region: region}
	return slices.ContainsFunc(s.terms, func(t term) bool { return t.key == "region" && !t.matches(&n) })
}

// ExcludesRegion reports whether the targets rule out every machine of a region. Targets that
// cannot be parsed exclude nothing.
func (d *DeploySpec) ExcludesRegion(region string) bool {
	sel, err := StoredSelector(d.Targets)
	return err == nil && sel.ExcludesRegion(region)
}

// Requires reports whether every machine that the selector can match has a tag with this value.
func (s Selector) Requires(tag, value string) bool {
	return slices.ContainsFunc(s.terms, func(t term) bool {
		return t.key == tag && !t.negate && !slices.ContainsFunc(t.values, func(v string) bool { return v != value })
	})
}

// Regions returns the regions to which s is restricted, or false if it has no such restriction.
func (s Selector) Regions() ([]string, bool) {
	for _, t := range s.terms {
		if t.key == "region" && !t.negate {
			return slices.Clone(t.values), true
		}
	}
	return nil, false
}
