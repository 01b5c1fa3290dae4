package fullcell

import (
	"fmt"
	"os"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == ChildCommand {
		fmt.Fprintln(os.Stderr, Child(os.Args[2]))
		os.Exit(1)
	}
	m.Run()
}

// Four of 40 machines are broken, each in another way. The run itself compares every machine's files with the release.
func TestBrokenMachinesAreLeftBehindAndCatchUp(t *testing.T) {
	testenv.Slow(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s := Scenario(self, t.TempDir())
	for name, value := range map[string]string{"machines": "40", "bytes": "2MB", "broken": "10%", "steps": "update,rollback"} {
		if err := s.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	out, err := s.Measure(t.Context(), nil)
	if err != nil || out.Broken != nil {
		t.Fatal(err, out)
	}
	res := out.Result.(*result)
	if len(res.Broken) != len(defects) || res.Healthy != 37 { // the slow machine is awaited
		t.Errorf("broken: %v; %d machines are healthy", res.Broken, res.Healthy)
	}
	if res.Chunks < 10 {
		t.Errorf("2 MB are cut into %d chunks, which are too large for the trees", res.Chunks)
	}
	if repair := res.Steps["repair"]; repair == nil || repair.CountsRightS == nil {
		t.Errorf("repair: %+v", repair)
	}
}
