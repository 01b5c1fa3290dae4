// Package hclfile parses user-written HCL: app files, agent files, rules and scenarios. It rejects input that would
// take minutes to parse (parse.go), detects values that HCL would silently change (values.go), and finds the line of a
// field (place.go). overlay.go merges blocks, and collections.go decodes long lists in linear time.
package hclfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// maxOperators bounds the operators in a file, because they nest without brackets and so escape the depth limit.
const maxOperators = 1000

var (
	jsonStart    = regexp.MustCompile(`^(\s|(//|#).*\n)*[{\[]`) // skips comments, so that the error can say that JSON forbids them
	looseHeredoc = regexp.MustCompile(`^<<-?[\w-]+[ \t]+\n`)
)

// File is a file that has been parsed. Its Bytes are UTF-8.
type File struct {
	*hcl.File
	name string
}

// Decode decodes src, in HCL's native or JSON syntax, into a struct with gohcl tags. A number decoded into a string
// keeps its original spelling, and a duplicate key is an error. Errors begin with name and the position.
func Decode(name string, src []byte, into any) (*File, error) {
	text, err := input.Read(name, bytes.NewReader(src))
	if err != nil {
		return nil, err
	}
	parse := parseExactly
	if jsonStart.Match(text) {
		parse = parseJSON
	}
	f, err := parse(name, text)
	if err != nil {
		return nil, err
	}
	if diags := DecodeBody(f.Body, into); diags.HasErrors() {
		return nil, Explain(diags)
	}
	return f, nil
}

// Parse parses HCL's native syntax. Unlike Decode, it leaves values as HCL interprets them. The file's Body is a
// *hclsyntax.Body.
func Parse(name string, src []byte) (*File, error) {
	text, err := input.Read(name, bytes.NewReader(src))
	if err != nil {
		return nil, err
	}
	if jsonStart.Match(text) {
		return nil, fmt.Errorf("%s:1: looks like JSON: write this file in HCL, as name = \"value\"", name)
	}
	return parseNative(name, text)
}

func parseExactly(name string, text []byte) (*File, error) {
	f, err := parseNative(name, text)
	if err != nil {
		return nil, err
	}
	if ambiguities := f.KeepNumbers(func(string) bool { return true }); len(ambiguities) > 0 {
		return nil, errors.Join(ambiguities...)
	}
	return f, nil
}

func parseNative(name string, text []byte) (*File, error) {
	if err := checkTokens(text); err != nil {
		return nil, fmt.Errorf("%s:%w", name, err)
	}
	f, diags := hclsyntax.ParseConfig(text, name, hcl.InitialPos)
	if diags.HasErrors() {
		return nil, diags
	}
	if err := checkLoops(f.Body.(*hclsyntax.Body)); err != nil {
		return nil, err
	}
	return &File{f, name}, nil
}

func checkTokens(text []byte) error {
	closers := map[hclsyntax.TokenType]hclsyntax.TokenType{
		hclsyntax.TokenOBrace: hclsyntax.TokenCBrace, hclsyntax.TokenOBrack: hclsyntax.TokenCBrack, hclsyntax.TokenOParen: hclsyntax.TokenCParen,
		hclsyntax.TokenTemplateInterp: hclsyntax.TokenTemplateSeqEnd, hclsyntax.TokenTemplateControl: hclsyntax.TokenTemplateSeqEnd,
	}
	tokens, err := lex(text)
	if err != nil {
		return err
	}
	var open []hclsyntax.TokenType
	operators, checked := 0, 0
	for _, t := range tokens {
		at := t.Range.Start.Byte
		if t.Type == hclsyntax.TokenLessThan && looseHeredoc.Match(text[at:]) {
			return input.At(text, at, "trailing spaces after the heredoc marker", "delete them")
		}
		switch t.Type {
		case hclsyntax.TokenComment:
			if err := input.CheckUTF8(text, checked, at); err != nil {
				return err
			}
			checked = t.Range.End.Byte
		case hclsyntax.TokenInvalid:
			if r, _ := utf8.DecodeRune(t.Bytes); unicode.In(r, unicode.Zs, unicode.Cf, unicode.Cc) {
				return input.At(text, at, fmt.Sprintf("has the invisible character %U", r), "delete it, or type a space in its place")
			}
		case hclsyntax.TokenMinus, hclsyntax.TokenPlus, hclsyntax.TokenStar, hclsyntax.TokenSlash, hclsyntax.TokenPercent,
			hclsyntax.TokenBang, hclsyntax.TokenAnd, hclsyntax.TokenOr, hclsyntax.TokenQuestion, hclsyntax.TokenTemplateControl,
			hclsyntax.TokenEqualOp, hclsyntax.TokenNotEqual, hclsyntax.TokenLessThan, hclsyntax.TokenLessThanEq,
			hclsyntax.TokenGreaterThan, hclsyntax.TokenGreaterThanEq:
			if operators++; operators > maxOperators {
				return input.At(text, at, fmt.Sprintf("has more than %d operators", maxOperators), "write the values out")
			}
		}
		if closer, ok := closers[t.Type]; ok {
			if open = append(open, closer); len(open) > input.MaxDepth {
				return input.TooDeep(text, at)
			}
		} else if len(open) > 0 && open[len(open)-1] == t.Type {
			open = open[:len(open)-1]
		}
	}
	return cmp.Or(input.CheckUTF8(text, checked, len(text)), checkLiterals(text, tokens))
}

// parseJSON parses HCL's JSON syntax. Duplicate keys are left to HCL, which accepts them for blocks and rejects them
// for values.
func parseJSON(name string, text []byte) (*File, error) {
	text, err := quoteNumbers(text)
	if err != nil {
		return nil, fmt.Errorf("%s:%w", name, err)
	}
	f, diags := hcljson.Parse(text, name)
	if diags.HasErrors() {
		return nil, diags
	}
	return &File{f, name}, nil
}

// quoteNumbers validates JSON and quotes the numbers whose spelling HCL would change, such as 1.10.
func quoteNumbers(text []byte) ([]byte, error) {
	if err := input.CheckUTF8(text, 0, len(text)); err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var out []byte
	depth, copied := 0, 0
	for t, err := d.Token(); err == nil; t, err = d.Token() {
		end := int(d.InputOffset())
		switch t {
		case json.Delim('{'), json.Delim('['):
			if depth++; depth > input.MaxDepth {
				return nil, input.TooDeep(text, end-1)
			}
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
		if n, ok := t.(json.Number); ok && !plainNumber().MatchString(string(n)) {
			out, copied = fmt.Appendf(out, "%s%q", text[copied:end-len(n)], n), end
		}
	}
	// Parse again: unlike Token, Unmarshal reports a syntax error's offset in the whole text.
	if wrong, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return nil, input.At(text, max(0, int(wrong.Offset)-1), wrong.Error(), "JSON does not allow comments, trailing commas or numbers like 010; strings need double quotes")
	}
	return append(out, text[copied:]...), nil
}
