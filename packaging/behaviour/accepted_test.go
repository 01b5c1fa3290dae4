package behaviour

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var differenceLine = regexp.MustCompile(`^([^/ ]+)/\S+ [-+]( |$)`)

// parseAccepted returns the differences in the text of a scenario's file in testdata/accepted.
func parseAccepted(text, scenario string) ([]string, error) {
	var accepted []string
	hasReason := false
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		match := differenceLine.FindStringSubmatch(line)
		switch {
		case strings.HasPrefix(line, "#"):
		case line == "":
			hasReason = false
		case strings.HasPrefix(line, "reason: "):
			hasReason = true
		case match == nil:
			return nil, fmt.Errorf("line %d is neither a reason nor a difference", i+1)
		case !hasReason:
			return nil, fmt.Errorf("line %d: the paragraph does not start with a reason", i+1)
		case match[1] != scenario:
			return nil, fmt.Errorf("line %d: belongs to scenario %s", i+1, match[1])
		default:
			accepted = append(accepted, line)
		}
	}
	return accepted, nil
}

// subtract returns lines without one occurrence of each of others.
func subtract(lines, others []string) []string {
	rest := slices.Clone(lines)
	for _, other := range others {
		if i := slices.Index(rest, other); i >= 0 {
			rest = slices.Delete(rest, i, i+1)
		}
	}
	return rest
}
