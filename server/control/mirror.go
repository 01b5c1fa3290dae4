package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

func EmptyMirror(m *starling.Mirror) bool {
	return len(m.Apps)+len(m.Deployments)+len(m.Goals)+len(m.Artifacts)+len(m.Releases)+len(m.Tokens)+len(m.SignOuts)+len(m.Takeovers)+len(m.Secrets)+len(m.Discards) == 0
}

// Batch is what another region gets that has seen this one's changes up to index.
func (r *LeaderState) Batch(v raftfsm.View, index uint64) rpc.MirrorBatch {
	b := rpc.MirrorBatch{Mirror: v.ChangedSince(r.Conf.Region, index), Placed: r.Placed(v), Directory: r.directory()}
	b.Drafts, _ = r.Drafts.All()
	return b
}

// Learn takes another region's batch, asked for from index cursor on. news: it says
// something of the region itself that was not known. worth: it holds records to commit.
func (r *LeaderState) Learn(b rpc.MirrorBatch, cursor uint64, now time.Time) (news, worth bool) {
	before := r.Dirs.At()
	r.Dirs.Learn(b, now)
	return r.Dirs.At() != before, b.Mirror.Index > cursor && !EmptyMirror(&b.Mirror)
}

// directory describes this region to others.
func (r *LeaderState) directory() rpc.Directory {
	d := rpc.Directory{Region: r.Conf.Region, Servers: []starling.Node{}, Caches: []starling.Node{}}
	for _, n := range r.nodes() {
		if n.Has(starling.RoleServer) && len(d.Servers) < bounds.MaxServersPerRegion {
			d.Servers = append(d.Servers, n)
		}
		if n.Has(starling.RoleCache) && len(d.Caches) < bounds.MaxCachesPerRegion {
			d.Caches = append(d.Caches, n)
		}
	}
	d.BlockingCaches = r.Caches.Blocking(r.Conf.Region)
	d.Workers = r.LiveWorkers()
	d.IdleWorkers = min(d.Workers, int(r.IdleSlots.Load())) // a worker asks for one slot at a time
	d.Machines = r.Cells.CountAlive()
	byName := func(a, b starling.Node) int { return cmp.Compare(a.Name, b.Name) }
	slices.SortFunc(d.Servers, byName)
	slices.SortFunc(d.Caches, byName)
	return d
}
