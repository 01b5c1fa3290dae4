package dockerfile

import (
	"fmt"
	"runtime"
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

// The limit applies within a word, which could otherwise use up the memory before the file is refused.
func TestVariablesAreUnsetBeyondTheLimit(t *testing.T) {
	const mib = 1 << 20
	options := Options{Args: map[string]string{"BIG": strings.Repeat("x", mib)}}
	fileExpandingTo := func(mibs int) string { return "FROM a\nARG BIG\nUSER " + strings.Repeat("$BIG", mibs) }

	if got := len(lastOf(parse(t, fileExpandingTo(16), options)).Words[0]); got != 16*mib {
		t.Errorf("a word of exactly 16 MiB has %d bytes", got)
	}

	const tooManyMiB = 400
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Parse([]byte(fileExpandingTo(tooManyMiB)), options)
	runtime.ReadMemStats(&after)
	if want := "line 3: the variables expand to more than 16 MiB"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if allocated := (after.TotalAlloc - before.TotalAlloc) / mib; allocated >= tooManyMiB {
		t.Errorf("allocated %d MiB to refuse a word of %d MiB", allocated, tooManyMiB)
	}
}
