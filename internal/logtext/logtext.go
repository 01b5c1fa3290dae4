// Package logtext prepares a program's output for use in an error message.
package logtext

import (
	"regexp"
	"slices"
	"strings"
)

var (
	colourRE   = regexp.MustCompile(`\x1b\[[0-9;:]*m`)
	npmUsageRE = regexp.MustCompile(`(?s)npm (?:error|ERR!) Usage:.*?Run "npm help.*?(?:\n|$)`)
	// noiseRE matches empty lines, stack frames outside the app's own code, and the routine messages of package managers.
	noiseRE = regexp.MustCompile(`^\s*$|^\s+at .*(?:\bnode:|/node_modules/)|^go: downloading |^npm (?:notice|(?:error|ERR!)(?: *$| A complete log))`)
)

// WithoutColours removes the escape sequences that set a terminal's colours.
func WithoutColours(text string) string { return colourRE.ReplaceAllString(text, "") }

// LastLines returns up to n lines from the end of text, without those that never explain a failure.
func LastLines(text string, n int) string {
	lines := slices.DeleteFunc(strings.Split(npmUsageRE.ReplaceAllString(WithoutColours(text), ""), "\n"), noiseRE.MatchString)
	return strings.TrimSpace(strings.Join(lines[max(0, len(lines)-n):], "\n"))
}
