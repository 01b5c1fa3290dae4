package raftfsm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var epoch = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

// TestAnySequenceKeepsTheInvariants plays random commands, legal or not, and looks at
// the state after each entry.
func TestAnySequenceKeepsTheInvariants(t *testing.T) {
	testenv.Integration(t)
	checkAnySequence(t, 1)
}

func TestAnySequenceKeepsTheInvariantsAtScale(t *testing.T) {
	testenv.Slow(t)
	checkAnySequence(t, 4)
}

func checkAnySequence(t *testing.T, rounds int) {
	rapid.Check(t, func(rt *rapid.T) {
		g := newGenerator(rt)
		one, two := New("east"), New("east")
		w := newWatcher(rt)
		entries := uint64(1 + rounds*g.below(32))
		for index := uint64(1); index <= entries; index++ {
			cmds := make([]Command, []int{1, 1, 1, 2, 5}[g.below(5)])
			for i := range cmds {
				cmds[i] = g.command(one.View())
			}
			log := &raft.Log{Index: index, Data: entryOf(rt, cmds...)}
			results := one.Apply(log).([]Result)
			two.Apply(log)
			w.look(one.View(), index, cmds, results)
			if g.one(10) {
				two = restored(rt, one)
			}
		}
		if !bytes.Equal(snapshotOf(rt, one), snapshotOf(rt, two)) {
			rt.Fatal("a state that was restored on the way differs from one that was not")
		}
		w.nothingMutated()
		checkMirrored(rt, one)
	})
}

// watcher remembers the states before and compares.
type watcher struct {
	rt     *rapid.T
	seen   map[*starling.Deployment]string // every version of every record, as JSON
	ended  map[string]string               // ended deployments as JSON
	goals  map[string]*starling.Goal
	leases map[string]int // attempt by deployment and token
	clock  time.Time
	events int
}

func newWatcher(rt *rapid.T) *watcher {
	return &watcher{rt: rt, seen: map[*starling.Deployment]string{}, ended: map[string]string{}, goals: map[string]*starling.Goal{}, leases: map[string]int{}}
}

func (w *watcher) look(v View, index uint64, cmds []Command, results []Result) {
	if v.Index() != index || len(results) != len(cmds) {
		w.rt.Fatalf("index %d after entry %d, %d results for %d commands", v.Index(), index, len(results), len(cmds))
	}
	for i, r := range results {
		if r.Index != index {
			w.rt.Fatalf("result %+v of entry %d", r, index)
		}
		if d := r.Deployment; cmds[i].Type == TypeJobLease && d != nil {
			token := fmt.Sprint(d.ID, "/", d.Lease)
			if attempt, ok := w.leases[token]; ok && attempt != d.Attempt || d.Lease != index || d.Attempt > starling.MaxBuildAttempts {
				w.rt.Fatalf("token %s was given for attempt %d and again for %d", token, attempt, d.Attempt)
			}
			w.leases[token] = d.Attempt
		}
	}
	all := records(scan[starling.Deployment](v.reader, tableDeployments, byID, nil))
	w.deployments(v, all)
	w.hooks(v, cmds, results)
	w.lanes(v, all)
	w.lists(v, all)
	for _, g := range v.Goals() {
		if old := w.goals[g.App]; old != nil && old != g {
			same := old.Generation == g.Generation
			if !g.Supersedes(old) || same && (g.Artifact != old.Artifact || !g.Stage.AtLeast(old.Stage) || falls(old, g)) {
				w.rt.Fatalf("goal %+v after %+v", g, old)
			}
		}
		w.goals[g.App] = g
	}
	for _, d := range all { // while a deployment is paused its goal stands still
		if g, ok := v.Goal(d.App); ok && d.Home == "east" && d.Paused && (d.Hold == nil || g.Generation == d.Hold.Generation && g.Revision != d.Hold.Revision) {
			w.rt.Fatalf("%s is held as %+v, and its goal is %+v", d.ID, d.Hold, g)
		}
	}
	if v.meta.Clock.Before(w.clock) {
		w.rt.Fatalf("the clock went back from %s to %s", w.clock, v.meta.Clock)
	}
	w.clock = v.meta.Clock
	w.counters(v, all)
	w.secrets(v, all)
}

// secrets checks that what is in force, or is about to be, has the values that it was submitted with.
func (w *watcher) secrets(v View, all []*starling.Deployment) {
	specs := map[string][]*starling.DeploySpec{}
	for _, g := range v.Goals() {
		if g.Home == "east" && !g.Artifact.IsZero() {
			specs[g.App] = append(specs[g.App], &g.Deploy)
		}
	}
	for _, d := range all {
		if d.Home == "east" && !d.Phase.Terminal() {
			specs[d.App] = append(specs[d.App], &d.Spec.Deploy)
		}
	}
	for app, ds := range specs {
		for _, d := range ds {
			for name, version := range d.SecretVersions {
				if d.Targets == starling.StoppedTargets {
					break // no machine needs them
				}
				if s, ok := v.Secret(app, name, version); !ok || len(s.Sealed) == 0 {
					w.rt.Fatalf("%s runs with version %d of %s, which is gone", app, version, name)
				}
			}
		}
	}
}

// falls reports whether fewer machines of any region may activate than before.
func falls(old, g *starling.Goal) bool {
	return slices.ContainsFunc([]string{"east", "west", "north"}, func(r string) bool { return g.In(r).Cutoff < old.In(r).Cutoff })
}

// fence holds what a deployment that failed or was cancelled proves: its tokens are void for good.
func (w *watcher) fence(v View, d *starling.Deployment) {
	if d.Home != "east" || d.Phase == starling.PhaseSucceeded {
		return
	}
	if d.Fence == nil || d.Fence.Index == 0 || d.Fence.Index > v.Index() || d.Lease != 0 {
		w.rt.Fatalf("%s is %s, its fence %+v, its lease %d", d.ID, d.Phase, d.Fence, d.Lease)
	}
	if d.Fence.Goal.IsZero() {
		return
	}
	if g, ok := v.Goal(d.App); !ok || g.Generation.Compare(d.Fence.Goal) < 0 || d.Fence.Generation != d.Generation {
		w.rt.Fatalf("%s has the fence %+v and its app the goal %+v", d.ID, d.Fence, g)
	}
}

func (w *watcher) deployments(v View, all []*starling.Deployment) {
	underWay := map[string]string{}
	for _, d := range all {
		b := w.json(d)
		if was, ok := w.ended[d.ID]; ok && was != b {
			w.rt.Fatalf("deployment %s changed after its end:\n%s\n%s", d.ID, was, b)
		}
		switch {
		case d.Phase.Terminal():
			w.ended[d.ID] = b
			if d.Home == "east" && (d.EndedAt.IsZero() || d.EndedAt.Before(d.CreatedAt) || d.Phase == starling.PhaseFailed && d.Reason == "") {
				w.rt.Fatalf("an end without its marks: %s", b)
			}
			w.fence(v, d)
		case d.PassedBy != "":
			if d.Phase != starling.PhaseQueued && d.Phase != starling.PhaseBuilding {
				w.rt.Fatalf("a passed deployment goes on: %s", b)
			}
		case d.Home == "east" && d.Phase != starling.PhaseQueued:
			if other := underWay[d.App]; other != "" {
				w.rt.Fatalf("%s and %s of app %s are both under way", other, d.ID, d.App)
			}
			underWay[d.App] = d.ID
			if got, ok := v.UnderWay(d.App); !ok || got != d {
				w.rt.Fatalf("UnderWay(%s) is not %s", d.App, d.ID)
			}
			if g, ok := v.Goal(d.App); d.Phase != starling.PhaseBuilding && (!ok || g.Deployment != d.ID || g.Generation != d.Generation) {
				w.rt.Fatalf("the goal %+v is not that of %s", g, b)
			}
		}
		// One that was built and postponed keeps its lease, by which a worker's retry is recognized.
		if (d.Phase == starling.PhaseBuilding) && (d.Lease == 0 || d.Worker == "") || d.Phase == starling.PhaseQueued && d.Lease != 0 && d.Artifact.IsZero() {
			w.rt.Fatalf("a job and its lease do not agree: %s", b)
		}
	}
}

// hooks holds that no machine begins before its hooks, that nothing succeeds before all have
// ended, and that no token is given twice.
func (w *watcher) hooks(v View, cmds []Command, results []Result) {
	for i, r := range results {
		var p HookLease
		if cmds[i].Type != TypeHookLease || r.Err != nil || json.Unmarshal(cmds[i].Data, &p) != nil {
			continue
		}
		token := fmt.Sprint(p.ID, "/", p.Hook, "/", v.Index())
		if _, again := w.leases[token]; again {
			w.rt.Fatalf("token %s was given twice", token)
		}
		w.leases[token] = 1
	}
	for d := range w.seen {
		now, ok := v.Deployment(d.ID)
		if !ok || now != d || d.Home != "east" || len(d.Hooks) == 0 {
			continue
		}
		g, _ := v.Goal(d.App)
		for i := range d.Hooks {
			h := &d.Hooks[i]
			if d.Phase == starling.PhaseSucceeded && h.State != starling.HookDone || d.Phase.Terminal() && !h.Ended() || h.Attempt > starling.MaxHookAttempts {
				w.rt.Fatalf("%s is %s and its hook %+v", d.ID, d.Phase, h)
			}
			mine := g != nil && g.Generation == d.Generation && g.Stage.AtLeast(starling.StageActivate)
			if !h.Post && h.State != starling.HookDone && mine && (h.Scope == starling.HookDeployment || !g.Holds(h.Region)) {
				w.rt.Fatalf("machines may begin before %+v: goal %+v", h, g)
			}
		}
	}
}

// json returns a record as it was when first seen.
func (w *watcher) json(d *starling.Deployment) string {
	if _, ok := w.seen[d]; !ok {
		b, err := json.Marshal(d)
		if err != nil {
			w.rt.Fatal(err)
		}
		w.seen[d] = string(b)
	}
	return w.seen[d]
}

// nothingMutated checks that no record that was ever stored has changed in place.
func (w *watcher) nothingMutated() {
	for d, was := range w.seen {
		delete(w.seen, d)
		if now := w.json(d); now != was {
			w.rt.Fatalf("a stored record was changed in place:\n%s\n%s", was, now)
		}
	}
}

// lanes compares the derived queue with what the deployments say.
func (w *watcher) lanes(v View, all []*starling.Deployment) {
	busy, next := map[string]bool{}, map[string]*row[starling.Deployment]{}
	for _, d := range all {
		r := v.deployment(d.ID)
		if r.mod == 0 || d.Phase.Terminal() || d.PassedBy != "" {
			continue
		}
		if d.Phase != starling.PhaseQueued {
			busy[d.App] = true
		} else if n := next[d.App]; !d.Paused && (n == nil || d.Priority > n.rec.Priority || d.Priority == n.rec.Priority && r.seq < n.seq) {
			next[d.App] = r
		}
	}
	var want []string
	for app, r := range next {
		if !busy[app] {
			want = append(want, r.rec.ID)
		}
	}
	var got []string
	for _, d := range slices.Concat(v.Startable(), v.Buildable()) {
		got = append(got, d.ID)
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(want, got) {
		w.rt.Fatalf("next in line are %v, not %v", want, got)
	}
}

// lists compares paged lists with a plain sort.
func (w *watcher) lists(v View, all []*starling.Deployment) {
	for _, f := range []starling.DeploymentFilter{{}, {App: "a"}, {Active: true}, {App: "b", Active: true}} {
		var want []*starling.Deployment
		for _, d := range all {
			if (f.App == "" || d.App == f.App) && !(f.Active && d.Phase.Terminal()) {
				want = append(want, d)
			}
		}
		slices.SortFunc(want, func(a, b *starling.Deployment) int { return byAge(v.deployment(b.ID), v.deployment(a.ID)) })
		var got []*starling.Deployment
		for f.Limit = 3; ; {
			page := v.Deployments(f)
			if got = append(got, page...); len(page) < f.Limit {
				break
			}
			f.Before = page[len(page)-1].ID
		}
		if !slices.Equal(want, got) {
			w.rt.Fatalf("list %+v gives %d deployments in pages, want %d", f, len(got), len(want))
		}
	}
}

func (w *watcher) counters(v View, all []*starling.Deployment) {
	for h := range scan[home](v.reader, tableHomes, byID, nil) {
		want := home{Name: h.rec.Name, Mirror: h.rec.Mirror}
		for _, d := range all {
			if d.Home == want.Name && d.Phase.Terminal() {
				want.Ended++
			} else if d.Home == want.Name {
				want.Active++
			}
		}
		for _, a := range v.Artifacts() {
			if a.Region == want.Name {
				want.Artifacts++
			}
		}
		for _, k := range v.Tokens() {
			if k.Region == want.Name {
				want.Tokens++
			}
		}
		if *h.rec != want {
			w.rt.Fatalf("counters are %+v, want %+v", *h.rec, want)
		}
	}
	events, _ := v.EventsAfter(0, 0, MaxEventsKept)
	if len(events) != v.meta.Events || len(events) < w.events {
		w.rt.Fatalf("%d events, %d counted, %d before", len(events), v.meta.Events, w.events)
	}
	w.events = len(events)
}

// checkMirrored pulls everything of a state in batches into another region and compares.
func checkMirrored(t failer, f *FSM) {
	v, west := f.View(), New("north")
	for index := uint64(1); ; index++ {
		m := v.ChangedSince("east", west.View().MirrorIndex("east"))
		if m.Index == west.View().MirrorIndex("east") {
			break
		}
		c, err := NewCommand(TypeMirror, epoch, "", Mirror{m})
		if err != nil {
			t.Fatal(err)
		}
		if r := west.Apply(&raft.Log{Index: index, Data: entryOf(t, c)}).([]Result); r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
	}
	east := func(v View) string {
		m := starling.Mirror{}
		for r := range scan[starling.App](v.reader, tableApps, byID, nil) {
			if r.rec.Home == "east" {
				m.Apps = append(m.Apps, r.rec)
			}
		}
		for r := range scan[starling.Deployment](v.reader, tableDeployments, byID, nil) {
			if r.rec.Home == "east" {
				m.Deployments = append(m.Deployments, r.rec)
			}
		}
		for _, g := range v.Goals() {
			if g.Home == "east" {
				m.Goals = append(m.Goals, g)
			}
		}
		for _, a := range []string{"a", "b", "c"} {
			m.Releases = append(m.Releases, v.Releases(a)...)
			m.Secrets = append(m.Secrets, v.Secrets(a)...)
			for _, r := range v.Releases(a) {
				for name, version := range r.Deploy.SecretVersions {
					if s, ok := v.Secret(a, name, version); ok {
						m.Secrets = append(m.Secrets, s)
					}
				}
			}
		}
		m.Tokens = v.Tokens()
		b, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if want, got := east(v), east(west.View()); want != got {
		t.Fatalf("the mirror differs:\n%s\n%s", want, got)
	}
}

type failer interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

func entryOf(t failer, cmds ...Command) []byte {
	t.Helper()
	b, err := json.Marshal(Entry{EntryVersion, cmds})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func snapshotOf(t failer, f *FSM) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := f.View().WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func restored(t failer, f *FSM) *FSM {
	t.Helper()
	out := New(f.region)
	if err := out.Restore(io.NopCloser(bytes.NewReader(snapshotOf(t, f)))); err != nil {
		t.Fatal(err)
	}
	return out
}
