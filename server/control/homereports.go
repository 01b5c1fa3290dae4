package control

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// homeBoard holds what regions report on the deployments homed here. It lives in
// the leader's memory, for one term.
type homeBoard struct {
	mu      sync.Mutex
	Reports map[string]map[string]Report // by app and region
}

func newHomeBoard() *homeBoard {
	return &homeBoard{Reports: map[string]map[string]Report{}}
}

// Record takes a region's report on an active deployment. Within a generation,
// revisions, sums and marks never go back: a region that elected a new leader begins
// counting bytes anew.
func (b *homeBoard) Record(r starling.RegionReport, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	regions := b.Reports[r.App]
	if regions == nil {
		regions = map[string]Report{}
		b.Reports[r.App] = regions
	}
	old, ok := regions[r.Region]
	if ok {
		switch c := r.Generation.Compare(old.Generation); {
		case c < 0, c == 0 && r.Revision < old.Revision:
			return
		case c == 0:
			r.Bytes = r.Bytes.Max(old.Bytes)
			r.Marks = r.Marks.Since(old.Marks, at.Sub(old.At))
		}
	}
	regions[r.Region] = Report{RegionReport: r, At: at}
}

// Of returns the reports on an app by region.
func (b *homeBoard) Of(app string) map[string]Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.Reports[app])
}

// keep forgets apps without an active or watched deployment, and returns a copy of the reports on the active ones.
func (b *homeBoard) keep(active []*starling.Deployment, watched ...*starling.Deployment) map[string]map[string]Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]map[string]Report, min(len(active), len(b.Reports)))
	for _, d := range active {
		if name := reportName(d); b.Reports[name] != nil && out[name] == nil {
			out[name] = maps.Clone(b.Reports[name])
		}
	}
	kept := make(map[string]bool, len(watched))
	for _, d := range watched {
		kept[d.App] = true
	}
	for app := range b.Reports {
		if out[app] == nil && !kept[app] {
			delete(b.Reports, app)
		}
	}
	return out
}

func TakesPart(d *starling.Deployment, region string) bool {
	return slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Name == region })
}

// OfHome tells commands that only the home of an app may give.
func OfHome(t raftfsm.Type) bool {
	switch noun, _, _ := strings.Cut(string(t), "."); noun {
	case "app", "deployment", "job":
		return true
	}
	return false
}
