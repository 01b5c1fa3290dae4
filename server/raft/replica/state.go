package replica

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// View returns the state as this server has applied it.
func (r *Replica) View() raftfsm.View { return r.FSM.View() }

func (r *Replica) App(name string) (*starling.App, bool) { return r.View().App(name) }

func (r *Replica) Apps() []*starling.App { return r.View().Apps() }

func (r *Replica) Goal(app string) (*starling.Goal, bool) { return r.View().Goal(app) }

func (r *Replica) Releases(app string) []*starling.Release { return r.View().Releases(app) }

// Deployment implements httpapi.State. The home's leader adds the latest reports on machines, regions and bytes, which
// are not in the log.
func (r *Replica) Deployment(id string) (*starling.Deployment, bool) {
	v := r.View()
	d, ok := r.FindDeployment(v, id)
	if !ok || d.Phase.Terminal() || d.Home != r.Region {
		return d, ok
	}
	t := r.LeaderTerm()
	if t == nil {
		return d, true
	}
	return t.State.Live(v, d, t.Now()), true
}

// FindDeployment returns a record, from the archive if it is there.
func (r *Replica) FindDeployment(v raftfsm.View, id string) (*starling.Deployment, bool) {
	if d, ok := v.Deployment(id); ok {
		return d, true
	}
	l, ok := v.Archived(id)
	if !ok {
		return nil, false
	}
	ds, err := archive.Records([]raftfsm.Listed{l})
	if err != nil {
		r.Logger.Error("cannot read the archive", "deployment", id, "err", err)
		return nil, false
	}
	return ds[0], true
}

func (r *Replica) Deployments(f starling.DeploymentFilter) []*starling.Deployment {
	ds, err := archive.Records(r.View().History(f))
	if err != nil {
		r.Logger.Error("some archived deployments cannot be read", "err", err)
	}
	if t := r.LeaderTerm(); t != nil {
		listed := t.State.Listed(r.View(), t.Now())
		for i, d := range ds {
			if !d.Phase.Terminal() {
				ds[i] = listed(d)
			}
		}
	}
	return ds
}

func (r *Replica) WaitIndex(ctx context.Context, index uint64) uint64 {
	for {
		v := r.View()
		if v.Index() > index {
			return v.Index()
		}
		select {
		case <-r.FSM.Changed(v.Index()):
		case <-ctx.Done():
			return r.View().Index()
		}
	}
}

func (r *Replica) EventsAfter(index uint64, n, limit int) ([]starling.Event, bool) {
	return r.View().EventsAfter(index, n, min(max(limit, 1), raftfsm.MaxListed))
}

// WaitView calls found with newer and newer views until it returns true or wait has passed.
func (r *Replica) WaitView(ctx context.Context, wait time.Duration, found func(raftfsm.View) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		v := r.View()
		if found(v) {
			return true
		}
		select {
		case <-r.FSM.Changed(v.Index()):
		case <-ctx.Done():
			return found(r.View())
		}
	}
}
