package starling

import (
	"strings"
	"unicode/utf8"
)

// clipMark stands for what Clip has cut out.
const clipMark = " … "

// Clip makes s valid text of at most n bytes. What it cuts is the middle: the beginning of
// a reason names what failed, its last line mostly says why.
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

// runeStart returns the last place up to i at which a character of s begins.
func runeStart(s string, i int) int {
	for i > 0 && !utf8.RuneStart(s[i]) {
		i--
	}
	return i
}
