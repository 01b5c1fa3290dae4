package neighbours

import (
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
)

const DraftKeptFor = 30 * time.Second // that a draft is believed which its region no longer names

// learnDrafts merges what a region says of its builds with what it said before: a build
// that is left out may just have ended, which its record will tell, or the region has
// another leader, who will hear of it soon. It reports whether anything is new.
func (n *neighbour) learnDrafts(drafts []rpc.BuildDraft, at time.Time) bool {
	news := false
	for _, d := range drafts[:min(len(drafts), rpc.MaxDrafts)] {
		if len(d.Deployment) > raftfsm.MaxIDBytes || d.Head.IsZero() || d.Pages < 1 || d.Pages > artifact.MaxDraftPages {
			continue
		}
		old, ok := n.drafts[d.Deployment]
		if ok && old.Lease == d.Lease && old.Pages >= d.Pages {
			d = old.BuildDraft
		} else if ok && d.Lease < old.Lease {
			continue
		} else {
			news = true
		}
		if n.drafts == nil {
			n.drafts = map[string]heardDraft{}
		}
		n.drafts[d.Deployment] = heardDraft{d, at}
	}
	for id, d := range n.drafts {
		if at.Sub(d.at) > DraftKeptFor {
			delete(n.drafts, id)
			news = true
		}
	}
	return news
}

// heardDraft is a draft and when it was last named.
type heardDraft struct {
	rpc.BuildDraft
	at time.Time
}

// Drafts returns the builds under way in other regions, by region.
func (d *Directories) Drafts() map[string][]rpc.BuildDraft {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := map[string][]rpc.BuildDraft{}
	for region, n := range d.regions {
		for _, h := range n.drafts {
			out[region] = append(out[region], h.BuildDraft)
		}
	}
	return out
}
