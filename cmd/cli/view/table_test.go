package view

import (
	"strings"
	"testing"
)

func TestTableMovesALongExplanationBelowItsRowOnATerminal(t *testing.T) {
	fits, long := strings.Repeat("ä", 40), strings.Repeat("b", 41)
	fill := func(row func(...any)) {
		row(fits, long)
		row(long, "c")
		row("d\ne", 1)
	}
	for _, name := range []string{"PROBLEM", "REASON"} {
		wantRows(t, terminal.Table(name+"\tX", fill), name+"|X", fits+"|"+long, "see below|c", "  "+long, "d; e|1")
		wantRows(t, piped.Table(name+"\tX", fill), name+"|X", fits+"|"+long, long+"|c", "d; e|1")
	}
	wantRows(t, terminal.Table("X\tREASON", fill), "X|REASON", fits+"|see below", "  "+long, long+"|c", "d; e|1")
	wantLines(t, piped.Table("A\tB", func(row func(...any)) { row("long", 1) }), "A     B", "long  1")
}

func TestExplanationsWrapAtEightyColumns(t *testing.T) {
	word := strings.Repeat("ä", 76)
	wantLines(t, wrapIndented(word+" a "+word+" bc d"), "  "+word+" a", "  "+word, "  bc d")
}

func TestAppsAreCountedIfTheirNamesExceedACell(t *testing.T) {
	name := strings.Repeat("a", 38)
	wantText(t, AppsText([]string{name, "b"}), name+" b")
	wantText(t, AppsText([]string{name, "bc"}), "2 apps")
}
