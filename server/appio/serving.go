package appio

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// Limits on tracking this region's endpoints.
const (
	minRefreshInterval = 200 * time.Millisecond // minimum time between refreshes of a queried app, or four times a refresh's duration if that is longer
	ServeLookMax       = 5 * time.Second
	ServeSilentFor     = time.Minute     // how long a machine stays listed without a report
	maxServedApps      = rpc.MaxCellApps // cached lists; the least recently used is evicted
	maxCellsAtOnce     = 16              // concurrent cell queries
)

// servingCache caches the endpoints of queried apps, in the leader's memory, for one term.
type servingCache struct {
	mu   sync.Mutex
	apps map[string]*appServing
}

// appServing tracks the machines that serve one app in this region.
type appServing struct {
	usedAt time.Time // guarded by the servingCache

	mu          sync.Mutex                // held while querying cells, so concurrent callers share the result
	told        map[string]servingVersion // last applied, by speaker
	heard       map[string]bool           // cells that have answered
	machines    map[string]*servingMachine
	sum         uint64
	out         rpc.Endpoints
	refreshedAt time.Time
	rest        time.Duration // delay until the next refresh
	since       time.Time
}

// servingVersion identifies a speaker's answer, and which part of it was applied.
type servingVersion struct {
	sum    uint64 // CellServing.Serving
	others string // ServingSpeaker.Others
}

// servingMachine is a machine that serves an app, as last reported by its cell.
type servingMachine struct {
	rpc.CellServer
	cell    string
	unheard time.Time // since when its cell's new speaker has had no report from it; zero if it has one
	unseen  time.Time // since when its cell has not reported it alive; zero if it is alive or the cell has no speaker
	silent  bool
	stale   time.Time            // since when it is silent
	left    time.Time            // since when it reports that it serves nothing; zero if it serves
	ailing  map[string]time.Time // by process: since when
}

// of returns an app's cache entry, creating it if necessary.
func (b *servingCache) of(app string, now time.Time) *appServing {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.apps[app]
	if a == nil {
		if len(b.apps) >= maxServedApps {
			delete(b.apps, slices.MinFunc(slices.Collect(maps.Keys(b.apps)), func(x, y string) int {
				return cmp.Or(b.apps[x].usedAt.Compare(b.apps[y].usedAt), cmp.Compare(x, y))
			}))
		}
		a = &appServing{told: map[string]servingVersion{}, heard: map[string]bool{}, machines: map[string]*servingMachine{}, since: now}
		b.apps[app] = a
	}
	a.usedAt = now
	return a
}

// endpoints returns an app's endpoints in this region. It returns ErrUnavailable until a new leader has reports on
// all machines.
func (t *Term) endpoints(ctx context.Context, app string) (rpc.Endpoints, error) {
	a := t.serving.of(app, t.now())
	a.mu.Lock()
	defer a.mu.Unlock()
	begun := t.now()
	if !a.refreshedAt.IsZero() && begun.Sub(a.refreshedAt) < a.rest {
		return a.out, nil
	}
	if !t.state.Cells.Known(begun) {
		return rpc.Endpoints{}, t.state.ErrUninformed()
	}
	byCell := t.state.Cells.Serving(app)
	v := t.s.replica.View()
	t.askServing(ctx, v, app, a, byCell)
	if a.refreshedAt.IsZero() && begun.Sub(a.since) < rpc.CellSilentAfter {
		for name, c := range byCell {
			if len(c.Speakers) > 0 && !a.heard[name] {
				return rpc.Endpoints{}, t.state.ErrUninformed()
			}
		}
	}
	now := t.now()
	g, ok := v.Goal(app)
	if !ok || g.Deleted {
		clear(a.machines) // it was deleted
		clear(a.told)
		g = &starling.Goal{Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}}
	}
	sel, err := starling.StoredSelector(g.Deploy.Placement())
	targets := func(m *starling.Machine) bool { return err == nil && sel.Matches(new(m.Node(t.state.Conf.Region))) }
	a.rebuild(v, app, byCell, targets, ServeSilentFor+g.Deploy.DeregisterDelay.D()+g.Deploy.StartLimit(), now)
	unheard := func(cell string) bool { return !a.heard[cell] && t.state.Cells.HasTargets(cell, sel) }
	if a.out.PartialIn = ""; err == nil && slices.ContainsFunc(slices.Collect(maps.Keys(byCell)), unheard) {
		a.out.PartialIn = t.state.Conf.Term
	}
	a.refreshedAt, a.rest = now, min(max(4*now.Sub(begun), minRefreshInterval), ServeLookMax)
	return a.out, nil
}

// askServing queries the cells whose cached endpoints are missing or stale.
func (t *Term) askServing(ctx context.Context, v raftfsm.View, app string, a *appServing, byCell map[string]cells.ServingCell) {
	type question struct {
		cell    string
		speaker cells.ServingSpeaker
	}
	var open []question
	told := map[string]servingVersion{}
	goal, deployed := v.Goal(app)
	for name, c := range byCell {
		for _, speaker := range c.Speakers {
			if speaker.Omitted && deployed && !goal.Deleted {
				open = append(open, question{name, speaker})
			} else if version := (servingVersion{speaker.Serving, string(speaker.Others)}); speaker.Serving == 0 || a.told[speaker.Name] == version {
				told[speaker.Name] = version
				a.heard[name] = a.heard[name] || speaker.Serving != 0 || speaker.Unheard == 0
			} else {
				open = append(open, question{name, speaker})
			}
		}
	}
	a.told = told
	if t.s.replica.ToCells == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, AskWithin)
	defer cancel()
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxCellsAtOnce)
	for _, q := range open {
		g.Go(func() error {
			client := rpc.Client{HTTP: &http.Client{Transport: route.To(t.s.replica.ToCells, q.speaker.Addr)}}
			said, err := client.CellServing(ctx, app)
			if err != nil { // the next refresh retries
				t.s.replica.Logger.Debug("cannot ask a cell for an app's endpoints", "cell", q.cell, "speaker", q.speaker.Name, "app", app, "err", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			a.take(v, q.cell, &said, q.speaker.Others, t.now())
			a.heard[q.cell] = a.heard[q.cell] || !q.speaker.Omitted || said.Serving != 0 // a new speaker may have no reports yet
			a.told[q.speaker.Name] = servingVersion{said.Serving, string(q.speaker.Others)}
			return nil
		})
	}
	_ = g.Wait() // errors are logged above
}

// take applies a speaker's report on its cell. Members that have not reported to the speaker keep their previous
// state for ServeSilentFor. The machines in others are left to their own speakers.
func (a *appServing) take(v raftfsm.View, cell string, said *rpc.CellServing, others starling.Slots, now time.Time) {
	elsewhere := func(name string) bool {
		m, ok := v.Machine(name)
		return ok && others.Has(m.Slot)
	}
	serves := make(map[string]bool, len(said.Servers))
	for _, s := range said.Servers[:min(len(said.Servers), starling.MaxCellMachines)] {
		if plain := s.Serving.Plain(); plain != nil && !elsewhere(s.Name) {
			serves[s.Name] = true
			old := cmp.Or(a.machines[s.Name], new(servingMachine)) // a speaker also lists dead members
			a.machines[s.Name] = &servingMachine{Name: s.Name, Host: s.Host, Serving: *plain, cell: cell, stale: old.stale, ailing: old.ailing}
		}
	}
	for name, s := range a.machines {
		if s.cell != cell || serves[name] || elsewhere(name) {
			continue
		}
		if m, ok := v.Machine(name); ok && said.Heard.Has(m.Slot) {
			s.left, s.unheard = cmp.Or(s.left, now), time.Time{}
		} else {
			s.unheard = cmp.Or(s.unheard, now)
		}
	}
}

// rebuild rebuilds the endpoint list, and advances its index if it has changed. A live target that has stopped serving stays in it
// for switchLimit, because it lets connections wait for its next release.
func (a *appServing) rebuild(v raftfsm.View, app string, byCell map[string]cells.ServingCell, targets func(*starling.Machine) bool, switchLimit time.Duration, now time.Time) {
	list := []starling.Endpoint{}
	var sum uint64
	rolledBack := map[string]bool{} // by deployment
	for _, name := range slices.Sorted(maps.Keys(a.machines)) {
		s := a.machines[name]
		m, ok := v.Machine(name)
		if ok {
			s.see(byCell[m.Cell], m.Slot, now)
		}
		switching := ok && m.KeepsApps() && !s.silent && now.Sub(s.left) < switchLimit && targets(m)
		if !ok || long(s.unheard, now) || long(s.unseen, now) || !s.left.IsZero() && !switching {
			delete(a.machines, name)
			continue
		}
		if !m.KeepsApps() || len(list) >= starling.MaxEndpoints {
			continue // a draining machine leaves the list before it stops any process
		}
		state := name + " " + s.Host + " " + m.Zone
		if _, known := rolledBack[s.Deployment]; !known {
			rolledBack[s.Deployment] = v.RolledBack(app, s.Deployment, now)
		}
		for _, e := range s.endpoints(now) {
			e.Region, e.Zone = v.Region(), m.Zone
			if rolledBack[s.Deployment] && e.Health == starling.EndpointHealthy { // a machine that returns starts what it ran last
				e.Doubt = starling.DoubtRejected
			}
			list, state = append(list, e), state+" "+string(e.Health)+string(e.Doubt)
		}
		sum = 31*sum + s.Sum(state)
	}
	if sum != a.sum || a.out.Index == 0 {
		a.sum = sum
		a.out = rpc.Endpoints{Index: max(a.out.Index+1, uint64(now.UnixMilli())), List: list}
	}
}

// endpoints returns the machine's reported endpoints, completed with what the leader knows of the machine.
func (s *servingMachine) endpoints(now time.Time) []starling.Endpoint {
	all, before := s.Endpoints(), s.ailing
	s.ailing = map[string]time.Time{}
	for i := range all {
		e := &all[i]
		e.Machine, e.Address, e.StaleSince = s.Name, s.Host, s.stale
		if e.Health == starling.EndpointAiling {
			s.ailing[e.Process] = cmp.Or(before[e.Process], now)
		}
		switch {
		case s.silent:
			e.Health = starling.EndpointSilent
		case !s.left.IsZero():
			e.Health, e.Doubt = starling.EndpointAiling, starling.DoubtSwitching
		case e.Health == starling.EndpointAiling && !long(s.ailing[e.Process], now):
			e.Doubt = cmp.Or(e.Doubt, starling.DoubtCrashed)
		}
	}
	return all
}

// see records whether a machine's cell reports it alive. A machine does not count as gone while its cell has no speaker.
func (s *servingMachine) see(c cells.ServingCell, slot int, now time.Time) {
	s.silent = !c.Alive.Has(slot) || len(c.Speakers) == 0
	if s.silent {
		s.stale = cmp.Or(s.stale, now.UTC())
	} else {
		s.stale = time.Time{}
	}
	switch {
	case !s.silent || len(c.Speakers) == 0:
		s.unseen = time.Time{}
	case s.unseen.IsZero():
		s.unseen = now
	}
}

func long(since, now time.Time) bool { return !since.IsZero() && now.Sub(since) > ServeSilentFor }

// AwaitEndpoints returns an app's endpoints as soon as their index differs from index, or sets Same after wait.
func (t *Term) AwaitEndpoints(ctx context.Context, app string, index uint64, wait time.Duration) (rpc.Endpoints, error) {
	over := time.After(wait)
	for {
		out, err := t.endpoints(ctx, app)
		if err != nil {
			return out, err
		}
		if out.Index != index {
			return out, nil
		}
		select {
		case <-over:
			return rpc.Endpoints{Index: index, Same: true}, nil
		case <-ctx.Done():
			return rpc.Endpoints{}, ctx.Err()
		case <-time.After(minRefreshInterval):
		}
	}
}
