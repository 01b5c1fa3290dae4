package starling

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// FuzzApp reaches the small languages within a spec: durations, allowances, freezes, variables and URLs.
func FuzzApp(f *testing.F) {
	f.Add([]byte(`{"name":"web","source":{"git":"https://u:p@git.example/w?token=1"},"build":{"command":["make"]}}`), "10%")
	f.Add([]byte(`{"name":"web","deploy":{"run":["./w","$A"],"env":{"A":"${B}x","B":"$$"},"targets":"role == web","deadline":"1h"}}`), "22:30")
	f.Fuzz(func(t *testing.T, spec []byte, text string) {
		if minutes, err := clockTime(text); err == nil && (minutes < 0 || minutes > 24*60) {
			t.Errorf("%q is minute %d", text, minutes)
		}
		_, _ = ParseAllowance(text)
		MaskURLs(text)
		Expand(text, func(name string) (string, bool) { return name, true })
		var app App
		if json.Unmarshal(spec, &app) != nil {
			return
		}
		app.SetDefaults()
		if err := app.Validate(); err != nil {
			if !IsInvalid(err) {
				t.Errorf("no field is named: %v", err)
			}
			return
		}
		if _, err := json.Marshal(app.Masked()); err != nil {
			t.Errorf("a valid app cannot be shown: %v", err)
		}
		_, _ = app.Deploy.Variables(&Node{Name: "m1"}, nil) // a machine may lack some
	})
}

func FuzzRequestTexts(f *testing.F) {
	for _, s := range []string{"build.1=300,post.deployment=12", "us/m1=ab.1f", DigestOf(nil).String(), `{"command":["ls"],"timeout":"5m"}` + "\nin"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		readsBack(t, s, ParseLogPlace)
		readsBack(t, s, ParseOutputPlace)
		readsBack(t, s, func(_, s string) (Digest, error) { return ParseDigest(s) })
		if ask, _, err := ReadRunRequest(strings.NewReader(s)); err == nil && len(ask.Program()) > maxRunProgram {
			t.Errorf("program %q", ask.Program())
		}
	})
}

func readsBack[T fmt.Stringer](t *testing.T, s string, parse func(field, s string) (T, error)) {
	t.Helper()
	v, err := parse("f", s)
	if err != nil {
		return
	}
	if again, err := parse("f", v.String()); err != nil || again.String() != v.String() {
		t.Errorf("%q is written as %q, and that reads as %q, %v", s, v, again, err)
	}
}
