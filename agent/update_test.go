package agent

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var powerCuts = flag.Int("powercuts", 10, "updates that lose power, on each file system")

// updater deploys versions that differ a little, and remembers their files.
type updater struct {
	*machine
	seq      uint64
	files    map[string][]byte
	versions map[string]map[string][]byte // by directory
	digests  []starling.Digest
}

func newUpdater(t *testing.T, dir string) *updater {
	r := newRegion(t)
	r.startCache()
	u := &updater{files: map[string][]byte{"large": noise(1, 9<<20)}, versions: map[string]map[string][]byte{}}
	for i := range 100 {
		u.files[fmt.Sprintf("d%d/f%d", i%10, i)] = noise(uint64(2+i), 30_000)
	}
	u.machine = r.machine("m1", func(c *Config) { c.DataDir = dir })
	u.dir = dir
	return u
}

func (u *updater) begin() {
	u.seq++
	u.files = maps.Clone(u.files)
	u.files["large"] = bytes.Clone(u.files["large"])
	copy(u.files["large"][8<<20:], fmt.Sprint(u.seq))
	g := goal(u.seq, u.r.push(u.files))
	g.Deploy.Keep = 2
	u.digests, u.versions[appDir(u.app()).tree(g.Artifact)] = append(u.digests, g.Artifact), u.files
	u.r.leader.setGoal(g)
}

func (u *updater) finish() {
	testenv.Until(u.r.t, time.Minute, "the release is recorded as running", func() bool {
		rec, err := loadRecord(appDir(u.app()))
		return err == nil && rec.Running != nil && rec.Running.Generation.Sequence == u.seq
	})
	u.check()
}

// check compares the current release and all other finished ones with what was pushed.
func (u *updater) check() {
	t := u.r.t
	current, err := filepath.EvalSymlinks(u.app("current"))
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range u.versions {
		if _, err := os.Stat(filepath.Join(dir, "..", "stamps")); err != nil && dir != current {
			continue
		}
		got := map[string][]byte{}
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				got[name], err = os.ReadFile(filepath.Join(dir, name))
			}
			return err
		})
		if _, gone := os.Stat(dir); gone == nil && (err != nil || !maps.EqualFunc(got, want, bytes.Equal)) {
			t.Fatalf("update %d: %s differs from what was pushed: %v", u.seq, dir, err)
		}
	}
}

func TestPowerCutsDuringUpdates(t *testing.T) {
	testenv.Slow(t)
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			disk := testdisk.New(t, kind)
			u := newUpdater(t, filepath.Join(disk.Dir, "data"))
			for i := range *powerCuts {
				u.begin()
				began := time.Now()
				u.await(u.seq, starling.MachineHealthy)
				took := time.Since(began)
				u.finish()
				u.begin()
				time.Sleep(rand.N(took) >> rand.N(4)) // files move early
				disk.CutPower(i%2 == 0)
				u.cancel()
				t.Log("the agent ended with:", <-u.done)
				u.done <- nil
				u.stop()
				disk.Boot()
				dir := appDir(u.app())
				left, _ := os.ReadDir(dir.release(u.digests[u.seq-1]))
				t.Log("the new release:", left, dir.leadsTo(u.digests[u.seq-1]))
				u.check()
				u.start()
				u.finish()
			}
		})
	}
}

func TestRetiredFilesMoveUnlessTheyAreInUse(t *testing.T) {
	u := newUpdater(t, filepath.Join(testdisk.New(t, "ext4").Dir, "data"))
	for range 2 {
		u.begin()
		u.finish()
	}
	for _, use := range []string{"", "cd d0", "exec 3>>d0/f0", "mount --bind d0 /mnt"} {
		oldest := appDir(u.app()).tree(u.digests[len(u.digests)-2])
		file, err := os.OpenFile(filepath.Join(oldest, "d0/f0"), unix.O_PATH, 0) // keeps the inode's number from being reused
		if err != nil {
			t.Fatal(err)
		}
		user := exec.CommandContext(t.Context(), "unshare", "-m", "sh", "-ec", `cd "$0"; `+use+"\n"+`[ "$PWD" != "$0" ] || cd /; echo; exec sleep 600`, oldest)
		out, err := user.StdoutPipe()
		if err = errors.Join(err, user.Start()); err == nil {
			_, err = out.Read(make([]byte, 1))
		}
		if err != nil {
			t.Fatal(err)
		}
		u.begin()
		u.finish()
		was, err := file.Stat()
		now, statErr := os.Stat(u.app("current", "d0/f0"))
		if err = errors.Join(err, statErr, file.Close(), user.Process.Kill()); err != nil || os.SameFile(was, now) != (use == "") {
			t.Errorf("after %q: moved %t, %v", use, os.SameFile(was, now), err)
		}
		t.Log(user.Wait())
	}
}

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

func TestAnUpdateDoesNotDependOnTheRunningReleasesFiles(t *testing.T) {
	testenv.Slow(t)
	for _, change := range []string{"rm d3/f3", "rm -r d3; ln -s / d3", "ln -sf /dev/null d3/f3", "rm -r d3; touch d3", "rm d3/f3; mkdir d3/f3", "rm d3/f3; mkfifo d3/f3", "rm large"} {
		t.Run(change, func(t *testing.T) {
			u := newUpdater(t, t.TempDir())
			u.begin()
			u.finish()
			if out, err := exec.CommandContext(t.Context(), "sh", "-ec", `cd "$0"; `+change, u.app("current")).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			clear(u.versions)
			u.begin()
			u.finish()
		})
	}
}
