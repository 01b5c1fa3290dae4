package cell

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// lateAfter is when a speaker's word gives way to another's about the same machines: it has
// missed a refresh.
const lateAfter = rpc.CellRefreshEvery + 3*time.Second/2

// Said is the last word of a speaker, as the leader keeps it.
type Said struct {
	Relay string
	Alive starling.Slots
	At    time.Time

	Isolated bool // see rpc.CellReport
}

// Merge returns the places in said of those to believe, the first one first. A cell may have
// several speakers at a time, when its members do not all see each other. What was said
// CellSilentAfter ago says nothing. The one that is first by the hash that members elect by is
// believed before the others, unless it is late or isolated; each further one only if it speaks of no
// machine that one before it speaks of. So two halves that do not see each other both count,
// and one who does not know yet that another speaks in its place does not.
func Merge(cell string, said []Said, now time.Time) []int {
	place := make(map[string]int, len(said))
	var names []string
	for i := range said {
		if now.Sub(said[i].At) < rpc.CellSilentAfter {
			place[said[i].Relay] = i
			names = append(names, said[i].Relay)
		}
	}
	order := Rank(cell, names, len(names))
	late := func(name string) int {
		if s := said[place[name]]; s.Isolated || now.Sub(s.At) > lateAfter {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(late(a), late(b)) })
	var out []int
	var seen starling.Slots
	for _, name := range order {
		i := place[name]
		if said[i].Alive.Disjoint(seen) {
			out, seen = append(out, i), seen.Union(said[i].Alive)
		}
	}
	return out
}

// Whole returns what a relay has said so far: its report r, which may hold only the apps that
// have changed, on top of its report before (nil: none is known). false: r builds on another
// report than that, and the relay must say everything again. Apps come sorted by name. The result
// replaces before, whose list of apps it reuses.
func Whole(before *rpc.CellReport, r rpc.CellReport) (rpc.CellReport, bool) {
	if r.Base == 0 {
		r.Apps = slices.SortedFunc(slices.Values(r.Apps), byApp)
		return r, true
	}
	if before == nil || !buildsOn(&r, before) || before.Cell != r.Cell || before.Relay.Name != r.Relay.Name {
		return r, false
	}
	apps := before.Apps
	for _, name := range r.Gone {
		if i, found := FindApp(apps, name); found {
			apps = slices.Delete(apps, i, i+1)
		}
	}
	var added []rpc.CellApp
	for _, a := range r.Apps {
		if i, found := FindApp(apps, a.App); found {
			apps[i] = a
		} else {
			added = append(added, a)
		}
	}
	if len(added) > 0 {
		apps = sorteddiff.Edit(apps, nil, added, func(a, b *rpc.CellApp) int { return strings.Compare(a.App, b.App) })
	}
	r.Apps, r.Base, r.Gone = apps[:min(len(apps), rpc.MaxCellApps)], 0, nil
	return r, true
}

// buildsOn reports whether r has all changes since before. It has if only the answer to before was lost, because a speaker
// repeats what was not acknowledged. Asking for all apps again would add load to a leader that already answers late.
func buildsOn(r, before *rpc.CellReport) bool {
	return r.Base == before.Seq || r.Base < before.Seq && before.Seq < r.Seq
}

func byApp(a, b rpc.CellApp) int { return strings.Compare(a.App, b.App) }

// FindApp returns the position of an app in a sorted list, or where it would be.
func FindApp(apps []rpc.CellApp, name string) (int, bool) {
	return sort.Find(len(apps), func(i int) int { return strings.Compare(name, apps[i].App) })
}

// AddApps merges what disjoint sets of machines say of one generation of an app. The
// revision is the older one: not all have counted by the newer.
func AddApps(a, b rpc.CellApp) rpc.CellApp {
	a.Revision = min(a.Revision, b.Revision)
	a.Counts = a.Counts.Add(b.Counts)
	a.Unheard += b.Unheard
	a.Remarks = starling.AddRemarks(a.Remarks, b.Remarks...)
	a.Faults = starling.AddFaultGroups(a.Faults, b.Faults...)
	a.Awaited = starling.FirstNames(MaxAwaitedNames, a.Awaited, b.Awaited)
	artifact := max(a.Bytes.Artifact, b.Bytes.Artifact)
	a.Bytes = a.Bytes.Add(b.Bytes)
	a.Bytes.Artifact = artifact
	a.Progress = a.Progress.Add(b.Progress)
	a.Fetch = a.Fetch.Add(b.Fetch)
	a.Ailing = a.Ailing.Add(b.Ailing)
	a.UnhealthySince = starling.Earliest(a.UnhealthySince, b.UnhealthySince)
	a.Stability = a.Stability.Add(b.Stability)
	a.ProxyErrors = a.ProxyErrors.Add(b.ProxyErrors)
	a.Users = starling.AddUsers(a.Users, b.Users)
	if len(b.Held) > 0 {
		held := maps.Clone(a.Held)
		if held == nil {
			held = map[string]int{}
		}
		for d, n := range b.Held {
			held[d] += n
		}
		a.Held = held
	}
	return a
}
