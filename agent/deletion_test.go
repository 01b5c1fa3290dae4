package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDataOfAnAppUnknownToADeletionIsNeitherErasedNorPassedOn(t *testing.T) {
	r, m := sharing(t)
	files := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(5, files, running(t), func(g *starling.Goal) {
		g.Lineage.AppID, g.Deploy.Hooks.Pre = "a-2", []string{"sh", "-c", `echo kept >"$STARLING_DATA_DIR/file"`}
	}))
	m.await(5, starling.MachineHealthy)
	wiped := starling.Generation{Epoch: 65, Sequence: 6}
	r.leader.setGoal(goal(7, files, running(t), func(g *starling.Goal) {
		g.Generation.Epoch, g.Lineage = wiped.Epoch, starling.Lineage{AppID: "a-3", Deleted: wiped, Wiped: wiped, WipedID: "a-1"}
		g.Deploy.Hooks.Pre = []string{"sh", "-c", `test ! -e "$STARLING_DATA_DIR/file"`}
	}))
	m.await(7, starling.MachineHealthy)
	found, err := filepath.Glob(filepath.Join(m.dir, "deleted", "*.a-2.*", "data", "file"))
	if err != nil || len(found) != 1 {
		t.Fatalf("found %v: %v", found, err)
	}
	if b, err := os.ReadFile(found[0]); string(b) != "kept\n" {
		t.Errorf("it contains %q: %v", b, err)
	}
}
