package starling_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCensusTellsWhatIsMisspelt(t *testing.T) {
	var fleet []starling.Node
	for i, role := range []string{"web", "web", "web", "db", "db", "", "worker", "worker", "worker", "worker"} {
		n := starling.Node{Name: fmt.Sprint("m", i), Tags: map[string]string{}}
		if role != "" {
			n.Tags["role"] = role
		}
		fleet = append(fleet, n)
	}
	for text, want := range map[string][]string{
		"role == wbe":                     {"no machine has role wbe; existing values: web (3), worker (4), db (2)"},
		"role in (web, dbb)":              {"no machine has role dbb; existing values: db (2), worker (4), web (3)"},
		"rol == web":                      {"no machine has rol web, or any other value"},
		"role == 'New York'":              {`no machine has role "New York"; existing values: worker (4), web (3), db (2)`},
		"role == web":                     nil,
		"role != wbe":                     nil,
		"":                                nil,
		"name == m11":                     {"no machine has name m11; existing values: m1 (1), m0 (1), m2 (1), m3 (1), m4 (1) and others"},
		"role == web and role in (wbe,x)": {"no machine has role wbe; existing values: web (3), worker (4), db (2)", "no machine has role x; existing values: worker (4), web (3), db (2)"},
	} {
		sel, err := starling.ParseSelector(text)
		if err != nil {
			t.Fatal(err)
		}
		all := starling.Census{}
		for _, half := range [][]starling.Node{fleet[:5], fleet[5:]} { // of two regions
			c := starling.Census{}
			for i := range half {
				sel.Count(c, &half[i])
			}
			sel.Bound(c)
			all.Add(c)
		}
		if got := sel.Misses(all); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// However many machines there are, a census stays small, and keeps what was asked for.
func TestCensusIsBounded(t *testing.T) {
	sel, err := starling.ParseSelector("name in (m4711, m99x)")
	if err != nil {
		t.Fatal(err)
	}
	c := starling.Census{}
	for i := range 10_000 {
		sel.Count(c, &starling.Node{Name: fmt.Sprint("m", i)})
	}
	sel.Bound(c)
	if n := len(c["name"]); n > 50 || c["name"]["m4711"] != 1 {
		t.Errorf("%d names: %v", n, c["name"])
	}
	if got := sel.Misses(c); len(got) != 1 || got[0][:29] != "no machine has name m99x; exi" {
		t.Errorf("%q", got)
	}
}
