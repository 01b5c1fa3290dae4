package agent

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxStagingDownloads = 2 // on one machine
	// A deployment's download pauses staging once it has lasted pauseStagingAfter, because resuming has a cost too.
	pauseStagingAfter = time.Second
	// Staging leaves the smaller of these free, for running apps.
	stagingFreeBytes   = 1 << 30
	stagingFreePercent = 10
)

// offerStaging passes the staging goals among changed to their apps, and withdraws those that the feed no longer has.
func (e goalsLearned) offerStaging(changed []*starling.Goal) {
	for _, g := range changed {
		offer := appstate.StagingOffered{Goal: g, Index: e.index, Standing: e.standing}
		if name, ok := stagedApp(g); ok && (e.a.apps[name] != nil || offer.Concerns(e.a.node())) {
			p := e.a.app(name)
			if old := p.state.Record().Staged; old == nil || old.Goal.Generation != g.Generation {
				p.stagedBytes = starling.Bytes{}
			}
			p.step(offer)
		}
	}
	e.a.each(func(p *app) {
		if b := p.state.Record().Staged; b != nil && !hasGoalNamed(e.goals, b.Goal.App) {
			p.step(appstate.StagingOffered{Index: e.index, Standing: e.standing})
		}
	})
	e.a.steerStaging(time.Now())
}

func hasGoalNamed(goals []*starling.Goal, name string) bool {
	_, found := slices.BinarySearchFunc(goals, name, func(g *starling.Goal, name string) int { return cmp.Compare(g.App, name) })
	return found
}

// stagedApp returns the app of a valid staging goal. g may be nil.
func stagedApp(g *starling.Goal) (name string, ok bool) {
	if g == nil {
		return "", false
	}
	name, ok = starling.StagedApp(g.App)
	return name, ok && starling.CheckName("app", name) == nil
}

// steerStaging gives the machine's network and disk to deployments first.
func (a *Agent) steerStaging(now time.Time) {
	var waiting []*app
	slots, full := maxStagingDownloads, a.diskFault == starling.FaultDiskFull
	short := false // a download lacks space
	for _, p := range a.apps {
		short = short || p.download != nil && isDiskFull(p.download.problem)
		switch d := p.download; {
		case d == nil:
		case p.state.DownloadsEarlier():
			if isDiskFull(d.problem) || now.Sub(d.startedAt) >= starling.DefaultDeadline {
				p.step(appstate.EarlierGivenUp{})
			}
		case p.state.DownloadsStaged():
			if isDiskFull(d.problem) {
				p.step(appstate.SpaceNeeded{})
			}
		case d.problem == nil && now.Sub(d.startedAt) >= pauseStagingAfter:
			slots = 0
		}
		if full = full || p.state.NeedsSpace(); p.state.MissingStaged() != nil {
			waiting = append(waiting, p)
		}
	}
	if full || short {
		a.each((*app).dropSpare)
	}
	if full {
		defer a.stepAll(appstate.SpaceNeeded{})
	}
	slices.SortFunc(waiting, func(p, q *app) int { // all machines choose the same order, so that they can share chunks
		return cmp.Or(p.state.Staging().Deadline.Compare(q.state.Staging().Deadline), cmp.Compare(p.name, q.name))
	})
	for _, p := range waiting {
		if p.step(appstate.StagingAllowed(slots > 0)); p.download != nil && p.download.problem == nil {
			slots--
		}
	}
}

// checkStagingRoom returns ENOSPC if so many copies of an artifact would leave too little space in dir.
func checkStagingRoom(dir string, m *starling.Manifest, copies int64) error {
	own, err := m.ForArch(runtime.GOARCH)
	if err != nil {
		return err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return err
	}
	size, free := int64(st.Blocks)*st.Bsize, int64(st.Bavail)*st.Bsize
	if needed := copies*own.Bytes() + min(stagingFreeBytes, size*stagingFreePercent/100); free < needed {
		return fmt.Errorf("staging needs %d bytes, and %d are free: %w", needed, free, unix.ENOSPC)
	}
	return nil
}

// publishStaging hands the reporter the state of the app's staged build.
func (p *app) publishStaging() {
	m, staged := p.state.StagingStatus()
	if !staged {
		p.a.reports.forget(starling.StagingName(p.name))
		return
	}
	m.Reason, m.Bytes = starling.Clip(m.Reason, starling.MaxReasonBytes), p.stagedBytes
	if d := p.download; d != nil && d.rel != nil && d.artifact == p.state.Record().Staged.Goal.Artifact {
		m.ChunksDone, m.ChunksTotal, m.Bytes = d.rel.tree.Held(), len(d.rel.manifest.Chunks), m.Bytes.Add(d.bytes)
	}
	p.a.reports.put(m)
}
