package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Log formats the pieces of a log. Whatever is not of the section before begins on a
// line of its own, below the name of its section.
type Log struct {
	section string
	midLine bool
}

// Chunk returns the text for the next piece.
func (p *Log) Chunk(c starling.LogChunk) string {
	var b strings.Builder
	if c.Section != p.section && (p.section != "" || c.Section != starling.BuildSection(1)) {
		if p.midLine {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "--- %s ---\n", logTitle(c.Section))
		p.midLine = false
	}
	p.section = c.Section
	if c.Lost != "" {
		if p.midLine {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "starling: the rest of this section %s\n", c.Lost)
		p.midLine = false
	}
	b.Write(c.Data)
	if len(c.Data) > 0 {
		p.midLine = c.Data[len(c.Data)-1] != '\n'
	}
	return b.String()
}

// logTitle names a section for people.
func logTitle(section string) string {
	if n, ok := strings.CutPrefix(section, "build."); ok {
		return "build, attempt " + n
	}
	return section
}
