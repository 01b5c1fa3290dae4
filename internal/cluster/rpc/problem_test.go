package rpc

import (
	"errors"
	"fmt"
	"testing"
)

func TestMessageOfAForwardedErrorNamesItsKindOnce(t *testing.T) {
	for _, k := range kinds {
		for _, format := range []string{"%w", "%w: detail", "operation: %w", "operation: %w: detail"} {
			sent := fmt.Errorf(format, k.err)
			got := ProblemOf(ProblemOf(sent).Err()).Err()
			if got.Error() != sent.Error() || !errors.Is(got, k.err) {
				t.Errorf("sent %q, got %q", sent, got)
			}
		}
	}
}
