package cli

import (
	"regexp"
	"slices"
	"strings"
)

// errorLineRE matches the line in which most runtimes name an error.
var errorLineRE = regexp.MustCompile(`^\s*([\w.]*(Error|Exception)\b|panic:|earlier output:)`)

// headline is a reason for places that have no room for a program's output: its first line, and the likeliest error.
func headline(reason string) string {
	lines := strings.Split(strings.TrimSpace(reason), "\n")
	if len(lines) == 1 {
		return oneLine(reason)
	}
	cause := lines[len(lines)-1]
	for _, line := range slices.Backward(lines[1:]) {
		if errorLineRE.MatchString(line) {
			cause = line
			break
		}
	}
	cause = strings.TrimPrefix(strings.TrimSpace(cause), "earlier output: ")
	return oneLine(strings.TrimSuffix(lines[0], outputLabel) + ": " + cause)
}

// reasonLine puts a reason on one line.
func (w wording) reasonLine(reason string) string { return w.choose(oneLine(reason), headline(reason)) }
