package starling_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSelectorReadsQuotedValues(t *testing.T) {
	node := &starling.Node{Name: "m1", Region: "eu", Zone: "a", Rack: "r2", Tags: map[string]string{"role": "web", "city": "New York", "pair": "a,b", "size": "3 (big)", "owner": "o'brien"}}
	for text, want := range map[string]bool{
		"role in ('web')":                               true,
		"role not in ('web')":                           false,
		`role in ("web")`:                               true,
		`role in ["web", 'api']`:                        true,
		"role == 'web'":                                 true,
		"role != 'web'":                                 false,
		"role=='web' and zone=='a'":                     true,
		"role == 'web' && zone == \"a\"":                true,
		"city == 'New York'":                            true,
		"city in (Paris, 'New York')":                   true,
		"city not in ('New York')":                      false,
		"pair == 'a,b'":                                 true,
		"pair in ('a,b')":                               true,
		"pair in ('a','b')":                             false,
		"size == '3 (big)'":                             true,
		`owner == "o'brien"`:                            true,
		"owner in (o'brien)":                            true,
		"role in (\n  web,\n  api,\n) and\n  zone == a": true,
		"and == x":                                      false, // a tag may have any name
	} {
		s, err := starling.ParseSelector(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := s.Matches(node); got != want {
			t.Errorf("%s matches: %v, want %v", text, got, want)
		}
	}
}

func TestSelectorSaysWhereItIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"role":                            "unexpected end",
		"role = web":                      "character 6",
		"role == ":                        "unexpected end",
		"role == web and":                 "unexpected end",
		"role == web api":                 "character 13, `api`",
		"role == web or role == api":      "character 13, `or role",
		"role === web":                    "character 8",
		"role == web == api":              "character 13",
		"role in [web)":                   "begins with [ and must end with ]",
		"role in (web]":                   "begins with ( and must end with )",
		"role in (web":                    "character 9, `(web`: the list is not closed",
		"role in (web api)":               "character 14, `api)`: separate values with commas",
		"role in ()":                      "the list is empty",
		"role in (,)":                     "the list is empty",
		"role in web":                     "character 9, `web`: `in` takes a list",
		"role in (web))":                  "character 14",
		"role not web":                    "character 10",
		"role == 'web":                    "the quote is not closed",
		"role in ('web)":                  "the quote is not closed",
		"role in (web')":                  "closing quote without an opening quote",
		"role == ''":                      "the value is empty",
		"role == 'web and zone == b'":     "cannot appear inside quotes",
		`role == web "and" zone == b`:     "character 13",
		"'role == web'":                   "character 1",
		"'role' == web":                   "character 1",
		"role == 'web''api'":              "after the closing quote",
		"role == web and and zone == b":   "character 21",
		"zone == ä":                       "character 9, `ä`",
		"city == 'ä' x":                   "character 13, `x`",
		"role ~ web":                      "character 6",
		strings.Repeat("x", 1001):         "longer than 1000 bytes",
		"role == web, zone == b":          "character 12",
		"role in (web) not in (api)":      "character 15",
		"role in ((web))":                 "a value that contains a bracket must be quoted",
		"role not  in\t(web, 'api) and x": "the quote is not closed",
	} {
		_, err := starling.ParseSelector(text)
		if !starling.IsInvalid(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: error %v, want %q", text, err, want)
		}
	}
}

// What programs of level 2 accepted and read as it is written goes on meaning the same.
func TestSelectorKeepsItsMeaning(t *testing.T) {
	word := rapid.StringMatching(`[A-Za-z0-9_.:/-]{1,6}`)
	space := rapid.StringMatching(`[ \t\n]{0,2}`)
	gap := rapid.StringMatching(`[ \t\n]{1,2}`)
	listed := rapid.StringMatching(`[a-z0-9@+=!&*~ü-]([a-z0-9@+=!&*~ü'"-]{0,4}[a-z0-9@+=!&*~ü-])?`)
	value := func(t *rapid.T, word *rapid.Generator[string]) string {
		v := word.Draw(t, "value")
		if rapid.Bool().Draw(t, "quoted") && !strings.Contains(v, `"`) {
			v = `"` + v + `"`
		}
		return v
	}
	rapid.Check(t, func(t *rapid.T) {
		var text strings.Builder
		for i := range rapid.IntRange(0, 4).Draw(t, "terms") {
			if i > 0 {
				text.WriteString(gap.Draw(t, "gap") + rapid.SampledFrom([]string{"and", "&&"}).Draw(t, "and") + gap.Draw(t, "gap"))
			}
			text.WriteString(word.Draw(t, "key"))
			if rapid.Bool().Draw(t, "compare") {
				text.WriteString(space.Draw(t, "space") + rapid.SampledFrom([]string{"==", "!="}).Draw(t, "op") + space.Draw(t, "space") + value(t, word))
				continue
			}
			text.WriteString(gap.Draw(t, "gap") + rapid.SampledFrom([]string{"", "not ", "not\n"}).Draw(t, "not") + "in" + space.Draw(t, "space"))
			brackets := rapid.SampledFrom([]string{"()", "[]"}).Draw(t, "brackets")
			text.WriteString(brackets[:1])
			for range rapid.IntRange(1, 3).Draw(t, "values") {
				text.WriteString(space.Draw(t, "space") + value(t, listed) + space.Draw(t, "space") + ",")
			}
			text.WriteString(brackets[1:])
		}
		before, ok := starling.RuledSelector(text.String())
		if !ok {
			t.Skip("was refused")
		}
		now, err := starling.ParseSelector(text.String())
		if err != nil || now.String() != before.String() {
			t.Fatalf("%q was %s, and is %s, %v", text.String(), before, now, err)
		}
		if common := starling.CommonTargets(text.String()); common != text.String() {
			t.Fatalf("%q is sent as %q, though all read it alike", text.String(), common)
		}
	})
}

// No text makes the parser fail otherwise than by an error, and what it reads it can write.
func FuzzSelector(f *testing.F) {
	for _, s := range []string{"role == web and zone != b", "rack not in (r1, 'r 2')", `x in ["a,b", o'c]`, "role in (web", "a == 'b' && c != \"d\"", "x in (=,&&)", "é == 'é'"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		sel, err := starling.ParseSelector(text)
		if err != nil {
			if !starling.IsInvalid(err) || fmt.Sprint(sel) != "" {
				t.Fatalf("%q: %v, and %s", text, err, sel)
			}
			return
		}
		normal := sel.String()
		if len(normal) > starling.MaxSelectorBytes {
			return // it has more spaces than the text
		}
		again, err := starling.ParseSelector(normal)
		if err != nil || again.String() != normal {
			t.Fatalf("%q is %q, which is %q, %v", text, normal, again, err)
		}
		if common, ok := starling.RuledSelector(starling.CommonTargets(text)); ok && common.String() != normal && !strings.ContainsAny(text, `,'"`) {
			t.Fatalf("%q is read as %q, and as %q by programs of level 2", text, normal, common)
		}
	})
}

func TestSelector(t *testing.T) {
	node := &starling.Node{Name: "m1", Region: "eu", Zone: "a", Rack: "r2", Tags: map[string]string{"role": "web"}}
	for text, want := range map[string]bool{
		"":                             true,
		"role == web":                  true,
		`role == "web" and zone == a`:  true,
		"role != web":                  false,
		"rack in (r1, r2)":             true,
		"rack not in (r1,r2)":          false,
		"name in [m1] && region == eu": true,
		"missing == x":                 false,
		"missing != x":                 true,
	} {
		s, err := starling.ParseSelector(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if got := s.Matches(node); got != want {
			t.Errorf("%q matches: %v, want %v", text, got, want)
		}
	}
	for _, text := range []string{"role", "role = web", "== web", "role == web or zone == a", strings.Repeat("x", 2000)} {
		if _, err := starling.ParseSelector(text); !starling.IsInvalid(err) {
			t.Errorf("%.40q: error %v, want an invalid one", text, err)
		}
	}
}
