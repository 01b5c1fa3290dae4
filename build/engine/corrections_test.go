package engine

import (
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/dockerfile"
)

func TestAGuardPrecedesTheFirstUseOfAnArgument(t *testing.T) {
	for steps, want := range map[string]string{
		"ARG A=1\nCOPY a /\nRUN a\nRUN b":                         "ARG A=1\nCOPY a /\nGUARD\nRUN a\nRUN b",
		"ARG A=1 B=2\nENV X=$A\nENV Y=$A\nLABEL z=${B:-x}":        "ARG A=1 B=2\nGUARD\nENV X=$A\nENV Y=$A\nGUARD\nLABEL z=${B:-x}",
		"ARG A=1\nCOPY <<E /a\n$A\nE\n":                           "ARG A=1\nGUARD\nCOPY <<E /a\n$A\nE\n",
		"ARG A\nRUN a":                                            "ARG A\nGUARD\nRUN a",
		"ARG A=1\nFROM a AS b\nRUN a\nFROM a\nCOPY --from=b $A /": "ARG A=1\nFROM a AS b\nGUARD\nRUN a\nFROM a\nGUARD\nCOPY --from=b $A /",
		"ARG A='1'\nFROM a\nUSER 1":                               "ARG A='1'\nFROM a\nARG A='1'\nUSER 1",
	} {
		f := parse(t, "FROM scratch AS a\n"+steps)
		pinned, err := f.Pin(func(dockerfile.Base) (string, error) { return "", nil }, current.Corrections(f, nil))
		check(t, err)
		got := regexp.MustCompile(`ARG STARLING_CACHE_\w+=1`).ReplaceAllString(strings.TrimPrefix(string(pinned), "FROM scratch AS a\n"), "GUARD")
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
