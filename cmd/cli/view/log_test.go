package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLogBeginsHeadingsAndNotesOnLinesOfTheirOwn(t *testing.T) {
	chunk := func(section, data, lost string) starling.LogChunk {
		return starling.LogChunk{Section: section, Data: []byte(data), Lost: lost}
	}
	const gone = "starling: the rest of this section is gone\n"
	for want, chunks := range map[string][]starling.LogChunk{
		"ab\n--- build, attempt 2 ---\nc":                    {chunk("build.1", "a", ""), chunk("build.1", "b\n", ""), chunk("build.2", "c", "")},
		"--- hook ---\na\n--- build, attempt 1 ---\n" + gone: {chunk("hook", "a", ""), chunk("hook", "", ""), chunk("build.1", "", "is gone")},
		"a\n" + gone + "--- hook ---\n":                      {chunk("build.1", "a", ""), chunk("build.1", "", "is gone"), chunk("hook", "", "")},
	} {
		var log Log
		var got strings.Builder
		for _, c := range chunks {
			got.WriteString(log.Chunk(c))
		}
		wantText(t, got.String(), want)
	}
}
