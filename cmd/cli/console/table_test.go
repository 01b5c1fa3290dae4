package console

import (
	"strings"
	"testing"
)

func TestATableKeepsItsLines(t *testing.T) {
	var out strings.Builder
	err := PrintTable(&out, "NAME\tPROBLEM", func(row func(...any)) {
		row("m1", "it has ended; its last output:\nno\tdatabase\n\x1b[2J")
		row("m2", 7)
	})
	const want = "NAME  PROBLEM\nm1    it has ended; its last output: no database; [2J\nm2    7\n"
	if err != nil || out.String() != want {
		t.Errorf("%q, %v", out.String(), err)
	}
}
