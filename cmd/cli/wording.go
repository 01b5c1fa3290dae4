package cli

import (
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// wording selects the text of a message that was reworded after its release. Scripts may match the released text.
type wording int

const (
	forScripts wording = iota
	forPeople
)

func wordingOf(w io.Writer) wording {
	if writesToTerminal(w) {
		return forPeople
	}
	return forScripts
}

func (w wording) choose(released, plain string) string {
	if w == forPeople {
		return plain
	}
	return released
}

// fenceLine says what a failed or cancelled deployment took back. f may be nil.
func (w wording) fenceLine(f *starling.Fence) string {
	switch {
	case f == nil:
	case w == forScripts:
		return "  " + fenceText(f) + "\n"
	case !f.Goal.IsZero():
		return fmt.Sprintf("  release %d was withdrawn\n", f.Generation.Number())
	}
	return ""
}
