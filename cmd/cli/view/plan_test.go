package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPlanSaysWhatHigherDefaultsChange(t *testing.T) {
	steps := []starling.DefaultsStep{{Defaults: 4, Changes: []string{"one", "two"}}, {Defaults: 5, Changes: []string{"three"}}, {Defaults: 6}}
	out := piped.HigherDefaults(&starling.Plan{App: "web", Defaults: 4, HigherDefaults: steps})
	testenv.WantLines(t, out, "defaults = 4 changes this for web: - one - two", "defaults = 5 would change this for web: - three")
	if strings.Contains(out, "6") {
		t.Errorf("a script gets a note without content:\n%s", out)
	}
}
