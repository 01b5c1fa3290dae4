package dockerfile

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// maxExpandedBytes bounds what variables add to a file. They can refer to each other, and so grow exponentially.
const maxExpandedBytes = 16 << 20

// scope gives variables to the lexer, and counts the bytes of their values. Beyond maxExpandedBytes, all are unset.
type scope struct {
	vars   map[string]string
	bytes  *int
	weight int
}

func (s scope) Keys() []string { return slices.Collect(maps.Keys(s.vars)) }

func (s scope) Get(name string) (string, bool) {
	value, ok := s.vars[name]
	if *s.bytes += len(value) * s.weight; *s.bytes > maxExpandedBytes {
		return "", false
	}
	return value, ok
}

func (r *reader) expand(words []string, vars map[string]string) ([]string, error) {
	out := make([]string, len(words))
	for i, word := range words {
		s := scope{vars: vars, bytes: &r.expandedBytes, weight: 1}
		replacements := replaceAllRE().FindAllString(word, -1)
		if slices.ContainsFunc(replacements, func(r string) bool { return strings.Count(r, "$") > 1 || strings.ContainsAny(r, `"'\`) }) {
			out[i] = word // the size of the result has no useful bound, so only the builder expands it
			continue
		}
		if len(replacements) > 0 {
			s.weight = len(word)
		}
		var err error
		if out[i], _, err = r.lex.ProcessWord(word, s); err != nil {
			out[i] = word // it may need a variable of the base image; otherwise the builder reports it
		}
		if r.expandedBytes > maxExpandedBytes {
			return nil, errors.New("the variables expand to more than 16 MiB")
		}
	}
	return out, nil
}

// replaceAllRE matches the start of ${NAME//PATTERN/TEXT}, which multiplies the sizes of its parts.
var replaceAllRE = lazyregexp.New(`\$\{[^}/$]*//[^}]*`)
