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
