package dockerfile

import (
	"strings"
	"testing"
)

func TestVariablesHaveDockersScopes(t *testing.T) {
	for text, want := range map[string]string{
		"ARG A=1\nFROM a\nUSER x$A":                        "x",
		"ARG A=1\nFROM a\nARG A\nUSER $A":                  "1",
		"ARG A=1\nFROM a\nARG A=2\nUSER $A":                "2",
		"ARG A=1\nFROM a\nARG A=2\nFROM $A":                "1",
		"FROM a\nUSER x$GIVEN":                             "x",
		"FROM a\nARG GIVEN=1\nUSER $GIVEN":                 "given",
		"FROM a\nARG A\nUSER ${A-unset}":                   "unset",
		"FROM a\nARG A=\nUSER x${A-unset}":                 "x",
		"FROM a\nARG TARGETPLATFORM\nUSER $TARGETPLATFORM": "linux/arm64",
		"FROM a AS x\nARG A=1\nFROM x\nUSER $A":            "1",
		"FROM a\nENV A=1\nFROM b\nUSER x$A":                "x",
		"FROM a\nCOPY A 1 /\nUSER x$A":                     "x",
		"FROM a\nENV A=1 B=2\nVOLUME $A $B":                "1 2",
		"FROM a\nENV A=1\nCOPY $A /":                       "1 /",
		"FROM a\nENV A=1\nADD $A /":                        "1 /",
		"FROM a\nENV A=1\nWORKDIR $A":                      "1",
		"FROM a\nENV A=1\nRUN $A":                          "$A",
		"FROM a\nENV A=1\nCMD $A":                          "$A",
		"# escape=`\nFROM a\nUSER a\\b`$A":                 `a\b$A`,
		"FROM a\nUSER ${A:?}":                              "${A:?}",
		"FROM a\nENV A=aba\nUSER ${A//a/c}":                "cbc",
		"FROM a\nENV A=aba\nUSER ${A//a/$A}":               "${A//a/$A}",
		"FROM a\nENV A=aba\nUSER ${A//a/'c'}":              "${A//a/'c'}",
		"FROM a\nENV A=aba\nUSER ${A//a/\"c\"}":            `${A//a/"c"}`,
		"FROM a\nENV A=aba\nUSER ${A//a/\\c}":              `${A//a/\c}`,
	} {
		f := parse(t, text, Options{Arch: "arm64", Args: map[string]string{"GIVEN": "given"}})
		if got := strings.Join(lastOf(f).Words, " "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// One word could otherwise allocate without bound before the limit is checked.
func TestVariablesAreUnsetBeyondTheLimit(t *testing.T) {
	s := scope{vars: map[string]string{"A": "x"}, bytes: new(16<<20 - 1), weight: 1}
	for _, want := range []string{"x", ""} {
		if got, ok := s.Get("A"); got != want || ok != (want != "") {
			t.Errorf("got %q, %v, want %q", got, ok, want)
		}
	}
}
