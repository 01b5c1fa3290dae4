package hclfile

import (
	"strings"
	"testing"
)

func decodeText(expression string) (string, error) {
	var into struct {
		A string `hcl:"a"`
	}
	_, err := Decode("a.hcl", []byte("a = "+expression+"\n"), &into)
	return into.A, err
}

func TestLoopsAreBounded(t *testing.T) {
	const ten = "[0,1,2,3,4,5,6,7,8,9]"
	nest := func(seed, around string, depth int) string {
		for range depth {
			seed = strings.Replace(around, "X", seed, 1)
		}
		return seed
	}
	template := "%{for a in " + ten + "}X%{endfor}"
	for _, bomb := range []string{
		`"` + nest("x", template, 10) + `"`,
		nest("1", "[for a in "+ten+" : X]", 10),
		nest(`["x"]`, `[for s in X : "${s}${s}${s}${s}${s}${s}${s}${s}"]`, 12), // each loop runs once
		"[for l in [" + ten + "] : " + nest("1", "[for a in l : X]", 10) + "]",
	} {
		if _, err := decodeText(bomb); err == nil || !strings.Contains(err.Error(), "a.hcl:1,") || !strings.Contains(err.Error(), "Loops are too large") {
			t.Errorf("%.60s: %v", bomb, err)
		}
	}
	if got, err := decodeText(`"` + nest("${a}", template, 3) + `"`); err != nil || len(got) != 1000 {
		t.Errorf("a small loop gave %d bytes: %v", len(got), err)
	}
}

func TestBracesAroundAVariableAreExplained(t *testing.T) {
	if _, err := decodeText(`"http://127.0.0.1:${PORT}/"`); err == nil || !strings.Contains(err.Error(), "write $PORT or $${PORT}") {
		t.Errorf("got %v", err)
	}
}
