package daysim

import (
	"fmt"

	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// fate is one deployment, and what chance has in store for it.
type fate struct {
	fleetmodel.Submission
	id, app  string
	priority int
	broken   bool // the build fails
	bad      bool // machines do not become healthy

	phase, was starling.Phase
	over       bool
	behindApp  bool                 // it failed while queued behind another deployment of its app
	dep        *starling.Deployment // as it ended
	parts      []*part
	revision   uint64 // of its goal, as the regions were told
	attempts   int
}

// submissions draws what people will submit, and when.
func (w *world) submissions() {
	loaded := w.conf.Times(w.conf.Load)
	for i, s := range loaded.Submissions(1) {
		f := &fate{
			Submission: s, id: fmt.Sprintf("d-%06d", i), app: appName(s.App),
			broken: w.Rand.IntN(1000) < buildsFail, bad: w.Rand.IntN(1000) < releasesBad,
		}
		if w.Rand.IntN(1000) < hotfixes {
			f.priority = starling.MaxPriority
		}
		w.fates = append(w.fates, f)
		w.byID[f.id] = f
		w.At(f.At, func() { w.submit(f) })
	}
}

func (w *world) submit(f *fate) {
	s := raftfsm.Submit{ID: f.id, App: f.app, SHA: fmt.Sprintf("%x", starling.DigestOf([]byte(f.id)))[:40], Priority: f.priority}
	for _, r := range w.regions {
		s.Regions = append(s.Regions, r.name)
	}
	w.commit(raftfsm.TypeSubmit, s)
	w.leader.GrantLeases()
}
