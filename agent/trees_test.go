package agent

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// treeWatch records what the machines' swarm.Peer decides.
type treeWatch struct {
	mu     sync.Mutex
	dials  int
	leftAt time.Time // when the first machine left the trees
}

func (w *treeWatch) machines(r *region, names ...string) (out []*machine) {
	for _, name := range names {
		out = append(out, r.machine(name, func(c *Config) {
			c.DownloadBytesPerSecond, c.Trace = 4<<20, w.note
			c.Speaker = func() string { return "m2" }
		}))
	}
	time.Sleep(5 * time.Second) // until they know each other
	return out
}

func (w *treeWatch) note(step swarm.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range step.Effects {
		switch e := e.(type) {
		case swarm.Connect:
			w.dials++
		case swarm.Relay:
			if e.Reason != "" && w.leftAt.IsZero() {
				w.leftAt = time.Now()
			}
		}
	}
}

func (w *treeWatch) result() (dials int, leftAt time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dials, w.leftAt
}

func TestReleaseAndUpdateFlowDownTheTrees(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		r.packing.SmallChunks = true
		r.serveBlobs(machineNode("m3a"), blobcache.NewMemStore(1)) // as a parent, it would end the trees
		r.leader.cordoned = []string{"m3a"}
		var watch treeWatch
		machines := watch.machines(r, "m1", "m2", "m3", "m4", "m5", "m6")
		files := map[string][]byte{"big": noise(3, 3<<20)}
		for seq := range uint64(2) {
			files["version"] = fmt.Append(nil, "v", seq)
			r.leader.setGoal(goal(seq+1, r.push(files)))
			for _, m := range machines {
				if b := m.await(seq+1, starling.MachineHealthy).Bytes; m.node.Name == "m2" && b.CacheOut > 1<<20 {
					t.Errorf("the speaker is a root: %+v", b)
				}
				checkTree(t, m, files)
			}
		}
		time.Sleep(time.Minute)
		if dials, leftAt := watch.result(); dials > 0 || !leftAt.IsZero() || r.bytesOut() > 3<<20+50_000 {
			t.Errorf("%d links, left the trees: %t, %d bytes from the cache", dials, !leftAt.IsZero(), r.bytesOut())
		}
	})
}

// m3 has children in the first tree.
func TestSwarmTakesOverFromABadParent(t *testing.T) {
	for name, c := range map[string]struct {
		start  func(*region, starling.Node)
		within time.Duration
	}{
		"on 0.6.0, which does not wait": {func(r *region, n starling.Node) { r.serveBlobs(n, impatient{blobcache.NewMemStore(1)}) }, time.Second},
		"lying":                         {func(r *region, n starling.Node) { r.serveBlobs(n, liar{r.store}) }, time.Second},
		"silent": {func(r *region, n starling.Node) {
			n.Addr = r.endpoint(identityOf(n)).addr()
			r.roster.set(n)
		}, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, r *region) {
				r.startCache()
				r.packing.SmallChunks = true
				c.start(r, machineNode("m3"))
				var watch treeWatch
				machines := watch.machines(r, "m1", "m2", "m4", "m5", "m6")
				files := map[string][]byte{"version": []byte("v1"), "big": noise(3, 3<<20)}
				r.leader.setGoal(goal(1, r.push(files)))
				began := time.Now()
				for _, m := range machines {
					m.await(1, starling.MachineHealthy)
					checkTree(t, m, files)
				}
				if _, leftAt := watch.result(); leftAt.IsZero() || leftAt.Sub(began) > c.within {
					t.Errorf("the trees were left after %s", leftAt.Sub(began))
				}
			})
		})
	}
}

func TestMachinesThatDisagreeDoNotWaitForEachOther(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		var machines []*machine
		for _, name := range []string{"m1", "m2", "m3"} { // each is a leaf by its own view
			machines = append(machines, r.machine(name, func(c *Config) { c.Speaker = func() string { return name } }))
		}
		time.Sleep(5 * time.Second)
		r.packing.SmallChunks = true
		r.leader.setGoal(goal(1, r.push(map[string][]byte{"version": []byte("v1"), "big": noise(3, 1<<20)})))
		began := time.Now()
		for _, m := range machines {
			m.await(1, starling.MachineHealthy)
		}
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("it took %s", took)
		}
	})
}

// impatient answers at once that it lacks a chunk.
type impatient struct{ blobcache.Source }

func (impatient) Wait(context.Context, starling.Digest) error { return starling.ErrNotFound }

func TestFirstReportOfADownloadIsHeldBack(t *testing.T) {
	fetching := starling.MachineReport{App: "hello", Generation: goal(1, starling.Digest{}).Generation, State: starling.MachineFetching}
	failing, staged := fetching, fetching
	failing.Reason, staged.State = "the disk is full", starling.MachineStaged
	for want, reports := range map[time.Duration][]starling.MachineReport{
		reportProgress: {fetching}, reportCoalesce: {fetching, failing}, reportOutcome: {fetching, staged},
	} {
		bubble.Test(t, func(t *testing.T) {
			leader := newTestLeader()
			r := newReporter(leader, slog.New(slog.DiscardHandler))
			go r.run(t.Context())
			for _, m := range reports {
				r.put(m)
			}
			began := time.Now()
			for leader.report("", "hello").State == "" {
				time.Sleep(time.Millisecond)
				synctest.Wait()
			}
			if took := time.Since(began); took != want {
				t.Errorf("%+v is posted after %s, want %s", reports[len(reports)-1], took, want)
			}
		})
	}
}
