package objectstore

import "testing"

func TestDefaultProfile(t *testing.T) {
	for text, want := range map[string]string{
		"key = a # rotated in May":              "a",
		"[default] ; ours\nkey = a\t; note":     "a",
		"key\u00a0=\u00a0a\u200b\u00a0# note":   "a",
		`key = "a #b" # the "new" one`:          "a #b",
		"key = #a#b;c=\n# key = old":            "#a#b;c=",
		"key = a\n[other] # [default]\nkey = b": "a",
	} {
		if got := defaultProfile(text)["KEY"]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
