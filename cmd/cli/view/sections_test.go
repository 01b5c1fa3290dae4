package view

import "testing"

func TestSectionsShareTheRowsInTurnFromTheLast(t *testing.T) {
	items := []summaryItem{{text: "a"}, {text: "b"}, {text: "c"}}
	sections := []section{{"A", items, "app"}, {"B", items, "kind"}}
	wantLines(t, screenSize{4, 20}.render(sections, "", Style{}), "A", "  and 3 more apps", "B", "  and 3 more kinds")
	wantLines(t, screenSize{7, 20}.render(sections, "", Style{}), "A", "  a", "  and 2 more apps", "B", "  a", "  b", "  c")
	wantLines(t, screenSize{7, 20}.render([]section{{heading: "A"}}, "end", Style{Colour: true}), "\x1b[01mA\x1b[0m")
	for text, want := range map[string]int{"\n": 1, "äbcd\n": 1, "abcde\n": 2, "a\nabcdefgh\n": 3} {
		if got := (screenSize{columns: 4}).rowsOf(text); got != want {
			t.Errorf("%q takes %d rows, want %d", text, got, want)
		}
	}
}
