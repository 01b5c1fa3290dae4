package agent

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// spoil overwrites a few bytes in each 256 KiB of a file.
func spoil(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	size, err := f.Seek(0, io.SeekEnd)
	for at := int64(0); at < size && err == nil; at += 256 << 10 {
		_, err = f.WriteAt([]byte("DAMAGE"), at)
	}
	return errors.Join(err, f.Close())
}

func TestADisturbedDownloadEndsWithTheRightFiles(t *testing.T) {
	files := map[string][]byte{"big": noise(9, 6<<20), "other": noise(10, 1<<20)}
	for i := range 100 {
		files[fmt.Sprint("small/", i)] = noise(uint64(i), 8000)
	}
	for name, harm := range map[string]func(release string) error{
		"overwritten":      func(r string) error { return spoil(filepath.Join(r, treeName, "big")) },
		"file removed":     func(r string) error { return os.Remove(filepath.Join(r, treeName, "big")) },
		"files removed":    func(r string) error { return os.RemoveAll(filepath.Join(r, treeName)) },
		"release removed":  os.RemoveAll,
		"release moved":    func(r string) error { return os.Rename(r, filepath.Join(r, "../../moved")) },
		"releases removed": func(r string) error { return os.RemoveAll(filepath.Dir(r)) },
	} {
		for _, stopped := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", agent stopped: ", stopped), func(t *testing.T) {
				onVirtualTime(t, func(t *testing.T, r *region) {
					r.startCache()
					slow := func(c *Config) { c.DownloadBytesPerSecond = 1 << 20 }
					m, peer := r.machine("m1", slow), r.machine("m2", slow)
					d := r.push(files)
					r.leader.setGoal(goal(1, d))
					testenv.Until(t, 30*time.Second, "half has come", func() bool { return m.report().ChunksDone > chunksOf(t, r, d)/2 })
					if state := m.report().State; state != starling.MachineFetching {
						t.Fatalf("the machine is %s already", state)
					}
					if stopped {
						m.stop()
					}
					if err := harm(appDir(m.app()).release(d)); err != nil {
						t.Fatal(err)
					}
					if stopped {
						m.start()
					}
					for _, m := range []*machine{m, peer} {
						m.await(1, starling.MachineHealthy)
						checkTree(t, m, files)
					}
					if peer.stop(); len(peer.agent.swarm.distrusted) > 0 {
						t.Error("the peer distrusts the machine")
					}
				})
			})
		}
	}
}
