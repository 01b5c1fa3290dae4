package starling_test

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// What only the rules of level 2 accept is read by them where it is stored, and nowhere else.
func TestStoredSelector(t *testing.T) {
	web, db := &starling.Node{Tags: map[string]string{"role": "web"}}, &starling.Node{Tags: map[string]string{"role": "db", "city": "New York"}}
	for _, c := range []struct {
		text    string
		web, db bool
	}{
		{"role in [web)", true, false},
		{`role == "web`, true, false},
		{"city in (New York)", false, true},
		{"role in ()", false, false},
		{"role not in ()", true, true},
		{"role not in ('web')", false, true}, // both accept it: it means what it says
	} {
		sel, err := starling.StoredSelector(c.text)
		if err != nil || sel.Matches(web) != c.web || sel.Matches(db) != c.db {
			t.Errorf("%s: web %v, db %v, error %v", c.text, sel.Matches(web), sel.Matches(db), err)
		}
		if common := starling.CommonTargets(c.text); !strings.Contains(c.text, "'") && common != c.text {
			t.Errorf("%s is sent as %s", c.text, common)
		}
	}
	if _, err := starling.StoredSelector("role ~ web"); !starling.IsInvalid(err) {
		t.Errorf("what nobody ever accepted: error %v", err)
	}
}

// Programs of level 2 read the common form as present ones read the text.
func TestCommonTargets(t *testing.T) {
	for text, want := range map[string]string{
		"role in ('web')":                      "role == web",
		"role not in ('web')":                  "role != web",
		"role not in ('web', api)":             "role not in (web, api)",
		"city == 'New York'":                   `city in ("New York")`,
		"city != 'New York' and role == 'web'": `city not in ("New York") and role == web`,
		"role==web&&zone==b":                   "role == web and zone == b",
		"pair == 'a,b'":                        `pair == "a,b"`, // refused there, rather than misread
		"role   in (web,api)":                  "role   in (web,api)",
		"":                                     "",
	} {
		got := starling.CommonTargets(text)
		if got != want {
			t.Errorf("%s is sent as %s, want %s", text, got, want)
		}
		now, err := starling.ParseSelector(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if there, ok := starling.RuledSelector(got); ok && there.String() != now.String() || !ok && !strings.Contains(text, ",") {
			t.Errorf("%s is read there as %s", text, there)
		}
	}
}
