// Package lazyregexp compiles a regular expression on first use. Use it for package-level expressions with counted
// repetitions, which are slow to compile: every keeper, proxy and command would otherwise compile them when it starts.
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that returns the compiled expression, or panics if it is invalid.
func New(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
