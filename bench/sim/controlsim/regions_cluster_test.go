package controlsim_test

import (
	"bytes"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// hookRun records that a region's worker has run a hook.
type hookRun struct {
	region string
	build  int
	post   bool
}

// federation is a cluster in which every region can be a home.
type federation struct {
	cluster
	installed  map[*machine]map[string]*installed
	builds     map[starling.Digest]modelRelease // without the secret
	hooksRun   map[hookRun]bool
	compared   map[[2]*region][2]uint64 // the indexes at which two regions last compared their inventories
	busyWorker *region                  // whose worker takes no hook
	repairs    int
	onSwitch   func(m *machine, name string, to modelRelease)
	onWipe     func(m *machine, apps []int)
}

func (f *federation) region(name string) *region {
	return f.regions[slices.IndexFunc(f.regions, func(r *region) bool { return r.name == name })]
}

func connected(a, b *region) bool { return a == b || !a.lost && !b.lost }

// step delivers one message on each link, and reports whether anything changed.
func (f *federation) step(elapsed time.Duration) bool {
	f.now, f.active = f.now.Add(elapsed), false
	for _, r := range f.regions {
		for _, other := range f.regions {
			if other != r && connected(r, other) {
				f.pull(other, r)
				f.must(r.leader.RegionReports(r.fsm.View(), other.leader.ReportsFor(other.fsm.View(), r.name, f.now), f.now))
			}
		}
		f.decide(r)
		f.fillCache(r)
		f.runHooks(r)
		f.runCell(r, false, func(m *machine, g *starling.Goal) { f.installed[m][g.App].follow(g) })
	}
	return f.active
}

func (f *federation) pull(from, to *region) {
	from.leader.Election.Echoed(to.name, nil, to.cursors[from.name])
	f.mirror(from, to)
	link, state := [2]*region{from, to}, [2]uint64{from.fsm.View().Index(), to.fsm.View().Index()}
	if f.compared[link] == state {
		return
	}
	f.compared[link] = state
	all, err := from.fsm.View().Differences(to.name, new(to.fsm.View().Inventory(from.name, to.cursors[from.name])))
	f.must(err)
	if repairs, needed := to.fsm.View().Repairs(all); needed {
		f.logf("    %s repairs %d apps by %s", to.name, len(repairs.Apps), from.name)
		f.must(f.propose(to, raftfsm.TypeRepair, repairs).Err)
		f.repairs++
	}
}

// runHooks is the region's worker. A hook takes one step.
func (f *federation) runHooks(r *region) {
	const worker = "server/hook"
	for _, w := range r.fsm.View().HooksWaiting(r.name, worker) {
		d, h, home := w.Deployment, w.Run, f.region(w.Deployment.Home)
		switch {
		case r == f.busyWorker, !connected(r, home) || !r.fsm.View().Placed(d.Artifact):
		case len(h.Command(&d.Spec.Deploy.Hooks)) == 0:
			f.t.Fatalf("hook %s of %s has no command", h.Name(), d.ID)
		case h.State == starling.HookWaiting:
			f.try(home, raftfsm.TypeHookLease, raftfsm.HookLease{ID: d.ID, Hook: h.Name(), Region: r.name, Worker: worker})
		case f.try(home, raftfsm.TypeHookEnd, raftfsm.HookEnd{ID: d.ID, Hook: h.Name(), Lease: h.Lease}):
			f.logf("    hook %s of build %d", h.Name(), f.builds[d.Artifact].build)
			f.hooksRun[hookRun{r.name, f.builds[d.Artifact].build, h.Post}] = true
		}
	}
}

// try proposes a command and reports whether it was applied.
func (f *federation) try(r *region, t raftfsm.Type, payload any) bool {
	err := f.propose(r, t, payload).Err
	if err != nil {
		f.logf("  %s: %s refused: %v", r.name, t, err)
	}
	return err == nil
}

// install replaces a region's state, as a restore does.
func (f *federation) install(r *region, v raftfsm.View) {
	f.must(r.fsm.Restore(io.NopCloser(bytes.NewReader(f.snapshot(v)))))
	f.newLeader(r)
}

func (f *federation) newLeader(r *region) {
	f.elect(r)
	for name := range r.cursors {
		r.cursors[name] = r.fsm.View().MirrorIndex(name)
	}
}
