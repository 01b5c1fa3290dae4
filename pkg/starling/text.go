package starling

import (
	"strings"
	"unicode/utf8"
)

// clipMark stands for what Clip has cut out.
const clipMark = " … "

// Clip returns s as valid UTF-8 of at most n bytes. It cuts out the middle, because an error text usually starts with
// what failed and ends with why.
func Clip(s string, n int) string {
	s = strings.ToValidUTF8(strings.ReplaceAll(s, "\x00", ""), "")
	if len(s) <= n {
		return s
	}
	room := n - len(clipMark)
	if room < 2 {
		return s[:runeStart(s, max(0, n))]
	}
	head := runeStart(s, room/3)
	tail := len(s) - (room - head)
	for tail < len(s) && !utf8.RuneStart(s[tail]) {
		tail++
	}
	return s[:head] + clipMark + s[tail:]
}

// runeStart returns the largest offset up to i at which a rune of s starts.
func runeStart(s string, i int) int {
	for i > 0 && !utf8.RuneStart(s[i]) {
		i--
	}
	return i
}
