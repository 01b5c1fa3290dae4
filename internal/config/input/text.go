// Package input reads text as editors and shells save it. It normalizes unambiguous variations: byte-order marks,
// UTF-16 and line endings (text.go). It rejects ambiguous input and reports its position: 8-bit code pages, and
// duplicate keys (json.go).
package input

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Limits on user-written input.
const (
	MaxFileBytes = 4 << 20
	MaxDepth     = 32 // levels of lists, objects and blocks
)

const (
	mark       = "\uFEFF"
	saveAsUTF8 = "save it as UTF-8"
)

// Error is a problem at a position in a text. It never quotes a value, which may be a secret.
type Error struct {
	Line, Column  int // from 1; columns in characters
	Problem, Hint string
}

// Error returns the message, in a form that can be appended to "FILE:".
func (e *Error) Error() string {
	return fmt.Sprintf("%d,%d: %s: %s", e.Line, e.Column, e.Problem, e.Hint)
}

// At returns an *Error about the byte at offset.
func At(text []byte, offset int, problem, hint string) error {
	before := bytes.TrimLeft(text[:offset], mark)
	return &Error{lineOf(before), 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]), problem, hint}
}

func lineOf(before []byte) int { return 1 + bytes.Count(before, []byte("\n")) }

// TooDeep returns the *Error for a bracket at offset that exceeds MaxDepth.
func TooDeep(text []byte, offset int) error {
	return At(text, offset, fmt.Sprintf("is nested more than %d levels deep", MaxDepth), "no field needs that depth; check for unclosed brackets")
}

// ReadFile is Read for a file.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	return Read(name, f)
}

// Read reads a text of at most MaxFileBytes, decodes it with Decode, and converts all line endings to \n. name is used
// in errors.
func Read(name string, r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(b) > MaxFileBytes {
		return nil, fmt.Errorf("%s: is longer than %d bytes: is it the right file?", name, MaxFileBytes)
	}
	if b, err = Normalize(b); err != nil {
		return nil, fmt.Errorf("%s:%w", name, err)
	}
	return b, nil
}

// Normalize is Decode, and also converts all line endings to \n.
func Normalize(b []byte) ([]byte, error) {
	b, err := Decode(b)
	if err != nil {
		return nil, err
	}
	b = bytes.ReplaceAll(b, []byte("\r\r\n"), []byte("\n")) // converted twice
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	b = bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
	b = bytes.TrimSuffix(b, []byte("\x1a"))                          // Windows' copy appends Ctrl-Z when it concatenates files
	return bytes.ReplaceAll(b, []byte("\n"+mark), []byte("\n")), nil // byte-order marks inside concatenated files
}

// Decode removes leading byte-order marks and converts UTF-16 to UTF-8. UTF-16 without a mark is detected if its first
// character is ASCII. Invalid UTF-8 is left unchanged, because it is harmless in comments; use CheckUTF8 for the rest.
// The error is an *Error.
func Decode(b []byte) (_ []byte, err error) {
	begins := func(s string) bool { return bytes.HasPrefix(b, []byte(s)) }
	ascii := func(low, high byte) bool { return high == 0 && low != 0 && low < utf8.RuneSelf }
	switch {
	case len(b) < 2:
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		err = At(b, 0, "is UTF-32", saveAsUTF8)
	case begins("\xff\xfe"), ascii(b[0], b[1]):
		b, err = fromUTF16(b, binary.LittleEndian)
	case begins("\xfe\xff"), ascii(b[1], b[0]):
		b, err = fromUTF16(b, binary.BigEndian)
	}
	if err != nil {
		return nil, err
	}
	return bytes.TrimLeft(b, mark), nil
}

// Marked reports whether b begins with a byte-order mark. It is for callers that must not re-encode their input.
func Marked(b []byte) bool {
	return bytes.HasPrefix(b, []byte(mark)) || bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff"))
}

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	out := make([]byte, 0, len(b)/2)
	for ; len(b) >= 2; b = b[2:] {
		r := rune(order.Uint16(b))
		if utf16.IsSurrogate(r) {
			if len(b) < 4 {
				break
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(b[2:]))); r == utf8.RuneError {
				break
			}
			b = b[2:]
		}
		out = utf8.AppendRune(out, r)
	}
	if len(b) > 0 {
		return nil, At(out, len(out), "starts as UTF-16 but is truncated or corrupt here", saveAsUTF8)
	}
	return out, nil
}

// CheckUTF8 returns an *Error about the first byte of text[from:to] that is not UTF-8. No code page is guessed: 0xE4
// is ä in Windows-1252 and д in Windows-1251.
func CheckUTF8(text []byte, from, to int) error {
	for from < to {
		r, n := utf8.DecodeRune(text[from:])
		if r == utf8.RuneError && n == 1 {
			return At(text, from, "is not UTF-8; it uses a code page such as Windows-1252 (\"ANSI\")", saveAsUTF8)
		}
		from += n
	}
	return nil
}

// Word trims the white space and byte-order marks that $(cat FILE) or pasting leaves around a token, address or ID.
func Word(s string) string {
	s = strings.TrimPrefix(s, "\xff\xfe") // a shell drops the NUL bytes of UTF-16, but not its byte-order mark
	return strings.TrimFunc(s, isBlank)
}

func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' }

// CutComment removes the comment that one of the markers starts after white space.
func CutComment(line, markers string) string {
	afterBlank := false
	for i, r := range line {
		if afterBlank && strings.ContainsRune(markers, r) {
			return line[:i]
		}
		afterBlank = isBlank(r)
	}
	return line
}

// Credential returns the secret in a file's text: its only word outside # comments, or else the whole text, trimmed.
func Credential(text string) string {
	var words []string
	for line := range strings.Lines(text) {
		words = append(words, strings.FieldsFunc(CutComment(" "+line, "#"), isBlank)...)
	}
	if len(words) == 1 {
		return words[0]
	}
	return Word(text)
}

// SHA normalizes a commit ID: trimmed and in lower case.
func SHA(s string) string { return strings.ToLower(Word(s)) }
