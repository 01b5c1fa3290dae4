// Package logtext prepares a program's output for logs and error messages.
package logtext

import (
	"regexp"
	"slices"
	"strings"
)

var (
	colourRE   = regexp.MustCompile(`\x1b\[[0-9;:]*[mK]|\x1b\(B`) // grep and tput follow each colour with ESC[K or ESC(B
	npmUsageRE = regexp.MustCompile(`(?s)npm (?:error|ERR!) Usage:.*?Run "npm help.*?(?:\n|$)`)
	// noiseRE matches empty lines, stack frames outside the app's own code, unset properties of Node.js errors, and the routine messages of package managers.
	noiseRE = regexp.MustCompile(`^\s*$|^\s+at .*(?:\bnode:|/node_modules/)|^\s+\w+: undefined,?$|^go: downloading |^Progress: resolved |^npm (?:notice|(?:error|ERR!)(?: *$| A complete log))`)
)

// WithoutColours removes the escape sequences that set a terminal's colours.
func WithoutColours(text string) string { return colourRE.ReplaceAllString(text, "") }

// Mask applies a replacer of secrets. A line loses its colours if they interrupt a secret, as a highlighted match does.
func Mask(secrets *strings.Replacer, text string) string {
	if text = secrets.Replace(text); !strings.Contains(text, "\x1b") {
		return text
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		plain := WithoutColours(line)
		if masked := secrets.Replace(plain); masked != plain {
			line = masked
		}
		b.WriteString(line)
	}
	return b.String()
}

// IsNoise reports whether a line never explains a failure.
func IsNoise(line string) bool { return noiseRE.MatchString(line) }

// LastLines returns up to n lines from the end of text, without those that never explain a failure.
func LastLines(text string, n int) string {
	lines := slices.DeleteFunc(strings.Split(npmUsageRE.ReplaceAllString(WithoutColours(text), ""), "\n"), noiseRE.MatchString)
	return strings.TrimSpace(strings.Join(lines[max(0, len(lines)-n):], "\n"))
}
