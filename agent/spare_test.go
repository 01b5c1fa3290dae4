package agent

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// withSpare returns an updater whose first release is large enough for a spare, and that spare's files.
func withSpare(t *testing.T) (*updater, string) {
	u := newUpdater(t, t.TempDir())
	for i := range spareFromFiles {
		u.files[fmt.Sprintf("many/f%d", i)] = noise(uint64(1000+i), 500)
	}
	u.begin()
	u.finish()
	var stamps []string
	testenv.Until(t, time.Minute, "there is a spare", func() bool {
		stamps, _ = filepath.Glob(u.app(releasesDir, "spare.*", "stamps"))
		return len(stamps) == 1
	})
	return u, filepath.Join(filepath.Dir(stamps[0]), treeName)
}

func (u *updater) awaitNoSpare() {
	testenv.Until(u.r.t, time.Minute, "the spare is gone", func() bool {
		left, _ := filepath.Glob(u.app(releasesDir, "spare.*"))
		return len(left) == 0
	})
}

func TestAnEarlyUpdateTakesItsFilesFromASpare(t *testing.T) {
	u, spare := withSpare(t)
	file, err := os.OpenFile(filepath.Join(spare, "d0/f0"), unix.O_PATH, 0) // keeps the inode's number from being reused
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	u.begin()
	u.finish()
	copied, err := file.Stat()
	now, nowErr := os.Stat(u.app("current", "d0/f0"))
	kept, keptErr := os.Stat(filepath.Join(appDir(u.app()).tree(u.digests[0]), "d0/f0"))
	if err := errors.Join(err, nowErr, keptErr); err != nil || !os.SameFile(copied, now) || os.SameFile(kept, now) {
		t.Errorf("moved from the spare: %t, shared with the kept release: %t, %v", os.SameFile(copied, now), os.SameFile(kept, now), err)
	}
	u.awaitNoSpare() // keep is 2
}

func TestADamagedSpareDoesNotReachARelease(t *testing.T) {
	for _, change := range []string{"echo x >>d3/f3", "printf x | dd of=large conv=notrunc status=none", "touch d3/extra", "rm -r ../files"} {
		t.Run(change, func(t *testing.T) {
			t.Parallel()
			u, spare := withSpare(t)
			if out, err := exec.CommandContext(t.Context(), "sh", "-ec", `cd "$0"; `+change, spare).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			u.begin()
			u.finish()
		})
	}
}

func TestASpareIsRemovedAndNeverSetAside(t *testing.T) {
	for name, end := range map[string]func(*updater){
		"the agent restarts": func(u *updater) { u.stop(); u.start() },
		"keep falls": func(u *updater) {
			g := goal(2, u.digests[0])
			g.Deploy.Keep = 1
			u.r.leader.setGoal(g)
		},
		"the app stops": func(u *updater) {
			g := goal(2, u.digests[0])
			g.Deploy.Targets = starling.StoppedTargets
			u.r.leader.setGoal(g)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u, _ := withSpare(t)
			end(u)
			u.awaitNoSpare()
			if aside, _ := os.ReadDir(u.app(asideName)); len(aside) > 0 {
				t.Errorf("set aside: %v", aside)
			}
		})
	}
}
