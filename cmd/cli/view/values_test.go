package view

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	// noon is in a zone that no machine has, so that a text shows whether it was converted to local time.
	noon = time.Date(2100, 1, 2, 12, 0, 0, 0, time.Local).In(time.FixedZone("", 17*60))

	digestA, digestB = starling.Digest{0xaa}, starling.Digest{0xbb}
	columnGapRE      = regexp.MustCompile(`(\S) {2,}`)
)

const (
	shaA = "0123456789abcdef0123456789abcdef01234567"
	shaB = "fedcba9876543210fedcba9876543210fedcba98"
)

func release(n uint64) starling.Generation { return starling.Generation{Epoch: 1, Sequence: 1<<32 + n} }

func sample(node, reason string) starling.FailureSample {
	return starling.FailureSample{Region: "eu", Node: node, Reason: reason}
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// wantLines compares a whole text, in which each line must have its end.
func wantLines(t *testing.T, got string, want ...string) {
	t.Helper()
	wantText(t, got, strings.Join(append(want, ""), "\n"))
}

// wantRows is wantLines with "|" for each gap between columns.
func wantRows(t *testing.T, got string, want ...string) {
	t.Helper()
	wantLines(t, columnGapRE.ReplaceAllString(got, "$1|"), want...)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
