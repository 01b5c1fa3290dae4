package raftfsm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Batches of a home's goals come to a mirror late, twice and in any order: its goal only
// ever grows, batch by batch, and a batch that is overtaken changes nothing.
func TestReorderedMirrorBatchesNeverTakeAGoalBack(t *testing.T) {
	at := time.Date(2026, 11, 24, 0, 0, 0, 0, time.UTC)
	var batches []starling.Mirror
	for i := range uint64(12) { // three revisions of each generation
		batches = append(batches, starling.Mirror{Home: "east", Index: 10 + i, Goals: []*starling.Goal{{
			App: "a", Home: "east", Generation: starling.Generation{Epoch: 1, Sequence: 1 + i/3}, Revision: 1 + i%3,
			Deployment: fmt.Sprint("d", i/3), Artifact: starling.DigestOf([]byte{byte(i / 3)}),
			Stage: starling.StageActivate, Cutoff: starling.Cutoff(i%3) * starling.CutoffAll / 2,
		}}})
	}
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		west := New("west")
		var last *starling.Goal
		var newest uint64
		for n := range 40 {
			b := batches[rnd.IntN(len(batches))]
			c, err := NewCommand(TypeMirror, at, "s", Mirror{Batch: b})
			if err != nil {
				t.Fatal(err)
			}
			data, err := Encode([]Command{c})
			if err != nil {
				t.Fatal(err)
			}
			res := west.Apply(&raft.Log{Index: uint64(n + 1), Data: data}).([]Result)[0]
			if fresh := b.Index > newest; fresh != (res.Err == nil) {
				t.Fatalf("seed %d: batch %d after %d: %v", seed, b.Index, newest, res.Err)
			}
			newest = max(newest, b.Index)
			now, _ := west.View().Goal("a")
			if last != nil && now != last && !now.Supersedes(last) {
				t.Fatalf("seed %d: goal %s revision %d after %s revision %d", seed, now.Generation, now.Revision, last.Generation, last.Revision)
			}
			last = now
		}
		if want := batches[newest-10].Goals[0]; last == nil || last.Generation != want.Generation || last.Revision != want.Revision {
			t.Fatalf("seed %d: the goal %+v is not that of batch %d", seed, last, newest)
		}
	}
}

// mirrorNext applies records as the next batch of a home.
func (d *driver) mirrorNext(home string, batch starling.Mirror) View {
	d.t.Helper()
	batch.Home, batch.Index = home, d.fsm.View().MirrorIndex(home)+1
	d.do(TypeMirror, Mirror{Batch: batch})
	return d.fsm.View()
}

// mirroredApp returns a record of the app web, whose home is west unless it says otherwise.
func mirroredApp(a starling.App) *starling.App {
	a.Name, a.Home = "web", cmp.Or(a.Home, "west")
	a.SetDefaults()
	return &a
}

// mirroredGoal returns a goal of web that has reached all machines.
func mirroredGoal(home string, generation starling.Generation) *starling.Goal {
	return &starling.Goal{App: "web", Home: home, Generation: generation, Deployment: "d", Artifact: digestOf("d"), Stage: starling.StageActivate, Cutoff: starling.CutoffAll}
}

func TestWhichMirroredGoalsAreStored(t *testing.T) {
	for name, c := range map[string]struct {
		from   string
		change func(*starling.Goal)
		stored bool
	}{
		"a later one":               {"west", func(*starling.Goal) {}, true},
		"an invalid name":           {"west", func(g *starling.Goal) { g.App = "no name" }, false},
		"no stage":                  {"west", func(g *starling.Goal) { g.Stage = "" }, false},
		"a cutoff above all":        {"west", func(g *starling.Goal) { g.Cutoff++ }, false},
		"sent by another region":    {"north", func(*starling.Goal) {}, false},
		"another home's":            {"north", func(g *starling.Goal) { g.Home = "north" }, false},
		"another home's next epoch": {"north", func(g *starling.Goal) { g.Home, g.Generation.Epoch = "north", 2 }, true},
	} {
		d := newDriver(t)
		d.mirrorNext("west", starling.Mirror{Goals: []*starling.Goal{mirroredGoal("west", starling.Generation{Epoch: 1, Sequence: 1})}})
		next := mirroredGoal("west", starling.Generation{Epoch: 1, Sequence: 2})
		c.change(next)
		got, ok := d.mirrorNext(c.from, starling.Mirror{Goals: []*starling.Goal{next}}).Goal(next.App)
		wantEqual(t, name, ok && got.Generation == next.Generation, c.stored)
	}
}

func TestAMirroredGoalLosesItsGuardAgainstOldAgents(t *testing.T) {
	const guard = "this machine's agent, or a server of its region, is too old to check the provenance that the app demands: upgrade it, and deploy again"
	d, g := newDriver(t), mirroredGoal("west", starling.Generation{Epoch: 1, Sequence: 1})
	g.Deploy = starling.DeploySpec{Provenance: &starling.ProvenanceDemand{Required: true}, Run: []string{guard, "./web"}}
	d.mirrorNext("west", starling.Mirror{Goals: []*starling.Goal{g}})
	wantEqual(t, "command", goalOf(t, d, "web").Deploy.Run, []string{"./web"})
}

func TestAMirroredReleaseChangesOnlyWithItsHooksOrItsTrial(t *testing.T) {
	waiting, retried := []starling.HookRun{{Attempt: 1}}, []starling.HookRun{{Attempt: 2}}
	for name, c := range map[string]struct {
		first, second starling.Release
		replaced      bool
	}{
		"neither":           {},
		"a missed hook":     {second: starling.Release{MissedHooks: waiting}, replaced: true},
		"another attempt":   {starling.Release{MissedHooks: waiting}, starling.Release{MissedHooks: retried}, true},
		"the hook has run":  {first: starling.Release{MissedHooks: waiting}, replaced: true},
		"it has been tried": {second: starling.Release{Trial: starling.Trial{Rejection: "errors"}}, replaced: true},
	} {
		d := newDriver(t)
		c.second.Deployment = "second"
		for _, rel := range []*starling.Release{&c.first, &c.second} {
			rel.App, rel.Home = "web", "west"
			d.mirrorNext("west", starling.Mirror{Releases: []*starling.Release{rel}})
		}
		got, _ := d.fsm.View().Release("web")
		wantEqual(t, name, got.Deployment == "second", c.replaced)
	}
}

func TestAMirroredReleaseKeepsWhatItRestoresFromLevel3(t *testing.T) {
	first := starling.Generation{Epoch: 1, Sequence: 1}
	for level, want := range map[int]starling.Generation{2: {}, 3: first} {
		d := newDriver(t)
		d.storedLevel = level
		got, _ := d.mirrorNext("west", starling.Mirror{Releases: []*starling.Release{{App: "web", Home: "west", Restores: first}}}).Release("web")
		wantEqual(t, fmt.Sprint("level ", level), got.Restores, want)
	}
}

func TestAnArchivedDeploymentDoesNotReturnFromANewHomeFromLevel4(t *testing.T) {
	for level, returns := range map[int]bool{3: true, 4: false} {
		w := newStoredWayBack(t, level)
		w.release("web", "d", starling.PhaseSucceeded)
		moved := *w.job("d")
		w.archiveJobs("d")
		moved.Home, moved.Epoch = "west", 2
		_, ok := w.mirrorNext("west", starling.Mirror{Deployments: []*starling.Deployment{&moved}}).Deployment("d")
		wantEqual(t, fmt.Sprint("level ", level), ok, returns)
	}
}

func TestAMirroredTokenReplacesNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*starling.Token)
		stored bool
	}{
		"a token of its own":      {func(*starling.Token) {}, true},
		"of a third region":       {func(k *starling.Token) { k.Region = "north" }, false},
		"without a role":          {func(k *starling.Token) { k.Role = "" }, false},
		"with a local ID":         {func(k *starling.Token) { k.ID = "local" }, false},
		"with a local one's hash": {func(k *starling.Token) { k.Hash = digestOf("local") }, false},
	} {
		d := newDriver(t)
		d.do(TypeTokenCreate, TokenCreate{Token: starling.Token{ID: "local", Role: starling.ACLViewer, Hash: digestOf("local")}})
		k := &starling.Token{ID: "remote", Name: "sent", Region: "west", Role: starling.ACLViewer, Hash: digestOf("remote")}
		c.change(k)
		got, ok := d.mirrorNext("west", starling.Mirror{Tokens: []*starling.Token{k}}).Token(k.ID)
		wantEqual(t, name, ok && got.Name == "sent", c.stored)
	}
}
