package logtext

import (
	"bytes"
	"slices"
)

// maxRankedBytes is how much of a line is searched for words in any case.
const maxRankedBytes = 320

// Rank says how likely a line of output explains a failure.
type Rank int

// The ranks, in ascending order.
const (
	RankNoise Rank = iota // stack frames and request logs
	RankOrdinary
	RankProblem
	RankError
	RankException
)

// RankOf ranks a line without its line break. It runs for every line that an app prints, so it avoids regular expressions and allocation.
func RankOf(line []byte) Rank {
	if len(line) < len("error") {
		return RankNoise
	}
	exception := containsAny(line, "Error: ", "Error [", "Exception: ", "panic: ", "panic serving", "fatal error: ") || isRubyError(line)
	indented := line[0] == '\t' || line[0] == ' ' && line[1] == ' '
	switch {
	case exception && indented:
		return RankError
	case exception:
		return RankException
	case indented, containsAny(line, " HTTP/1.", "npm error", "npm ERR!", "Traceback ("):
		return RankNoise
	}
	var buf [maxRankedBytes]byte
	lower := buf[:copy(buf[:], line)]
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	switch {
	case containsAny(lower, "error", "fatal", "exception") && !containsAny(lower, "internal server error", "warn", `"error":null`, `"error":""`):
		return RankError
	case containsAny(line, "GET ", `"GET"`, "=GET"):
		return RankNoise
	case containsAny(lower, "fail", "not ", "unable", "missing", "refused", "denied", "invalid", "required", "no such"):
		return RankProblem
	}
	return RankOrdinary
}

// IsFrame reports whether a line is a stack frame of Node.js, Java or .NET.
func IsFrame(line []byte) bool {
	text := bytes.TrimLeft(line, " \t")
	return len(text) < len(line) && bytes.HasPrefix(text, []byte("at "))
}

// NamesCause reports whether an error is the cause of the one before it, as Java, Node.js and Ruby print them. Python prints a cause first.
func NamesCause(line []byte) bool {
	return containsAny(line, "Caused by: ", "[cause]: ") || isRubyError(line)
}

func isRubyError(line []byte) bool {
	return bytes.HasSuffix(line, []byte(")")) && containsAny(line, ":in ")
}

func containsAny(line []byte, words ...string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return bytes.Contains(line, []byte(w)) })
}
