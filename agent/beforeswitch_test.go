package agent

import (
	"bytes"
	"os"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAnImageThatChangesBeforeItsSwitchRunsAsBuilt(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	files := helperImage(t, "v1", "ok", func(img *testimage.Image) { img.Config.Env = []string{"WORD=built"} })
	g := goal(1, m.r.push(files), script(`echo $WORD > $STARLING_DATA_DIR/seen; sleep 1000`))
	g.Stage = starling.StageFetch
	m.r.leader.setGoal(g)
	m.await(1, starling.MachineStaged)
	changed := bytes.ReplaceAll(files[oci.ConfigName], []byte("WORD=built"), []byte("WORD=other"))
	if err := os.WriteFile(m.files(g.Artifact, oci.ConfigName), changed, 0o644); err != nil {
		t.Fatal(err)
	}
	g.Stage, g.Revision = starling.StageActivate, 2
	m.r.leader.setGoal(g)
	m.await(1, starling.MachineHealthy)
	testenv.Until(t, time.Minute, "the app has written", func() bool { b, _ := os.ReadFile(m.app("data", "seen")); return len(b) > 0 })
	if b, err := os.ReadFile(m.app("data", "seen")); string(b) != "built\n" {
		t.Errorf("the app has seen %q: %v", b, err)
	}
}

func TestAReleaseThatChangesWhileItWaitsForItsTurnIsRepaired(t *testing.T) {
	t.Parallel()
	m := newTurnRig(t)
	rival := m.rival(t)
	m.until("the other machine has the turn", rival.IsHeld)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, oneAtATime)
	next := smallFiles("v2", "ok")
	seq := m.submit(next, oneAtATime)
	m.until("the machine waits", func() bool { return m.refusals.Load() > 0 })
	put(t, m.files(m.r.push(next), "version"), "v3")
	time.Sleep(verifiedFor)
	rival.End()
	if m.await(seq, starling.MachineHealthy); m.version() != "v2" {
		t.Errorf("%s answers", m.version())
	}
}
