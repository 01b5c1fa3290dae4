package appstate_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// TestEarlierFaultsAreFound compiles the package with faults that it once had. TestRandomEvents must find each.
func TestEarlierFaultsAreFound(t *testing.T) {
	testenv.Slow(t)
	for name, c := range map[string]struct{ file, right, wrong, property string }{
		"a due goal cancels a revert": {
			"interrupt.go", "urgentWaits: finish, goalDue: finishIfReplacing", "urgentWaits: finish, goalDue: cancel",
			"a revert finishes before the next deployment switches",
		},
		"a missed release delays a due goal": {
			"interrupt.go", "r == finishIfReplacing {", "r == finishIfReplacing && t.Reason != MissedRelease {",
			"a due goal does not wait on a machine that runs nothing",
		},
		"a failed restore blocks the target": {
			"switching.go", "s.switchTo(s.target())\n\t\ts.restore()", "s.restore()",
			"a good release that is due runs",
		},
	} {
		t.Run(name, func(t *testing.T) {
			source, err := os.ReadFile(c.file)
			if err != nil || strings.Count(string(source), c.right) != 1 {
				t.Fatalf("%s must contain %q once (error: %v)", c.file, c.right, err)
			}
			mutant := testenv.WriteFile(t, c.file, strings.Replace(string(source), c.right, c.wrong, 1))
			overlay := testenv.WriteFile(t, "overlay.json", fmt.Sprintf(`{"Replace": {%q: %q}}`, c.file, mutant))
			out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "TestRandomEvents").CombinedOutput()
			found := regexp.MustCompile(`violated in \d+ seeds: ` + c.property).Find(out)
			if err == nil || found == nil {
				t.Fatalf("the fault was not found: %v\n%s", err, out)
			}
			t.Logf("%s", found)
		})
	}
}
