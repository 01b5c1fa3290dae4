package placement

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

// leader runs the placement of the region "east". Artifacts are named by their first byte.
type leader struct {
	*teststate.Region
	wants    *WantList
	dirs     *neighbours.Directories
	stored   StoredBoard
	caches   *CacheBoard
	placer   Placer
	names    []string // of the caches
	replicas int
	start    time.Time
	batches  uint64
}

func newLeader(t *testing.T, caches ...string) *leader {
	l := &leader{Region: teststate.New(t), dirs: neighbours.NewDirectories(), caches: NewCacheBoard(), names: caches, replicas: len(caches)}
	l.start, l.wants = l.Now, NewWantList("s1", l.Now, raftfsm.View.Goals)
	l.allLiveBut()
	l.round()
	return l
}

func (l *leader) allLiveBut(dead ...string) {
	var all []starling.Node
	for _, name := range l.names {
		n := teststate.Node("east", name, starling.RoleCache)
		n.Alive = !slices.Contains(dead, name)
		all = append(all, n)
	}
	l.caches.SetMembers(all)
}

// mirror commits records of the region "west".
func (l *leader) mirror(m starling.Mirror) {
	l.batches++
	m.Home, m.Index = "west", l.batches
	l.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: m})
}

func goalOf(app string, artifact byte) *starling.Goal {
	return &starling.Goal{
		App: app, Home: "west", Origin: "west", Artifact: starling.Digest{artifact}, Stage: starling.StageFetch,
		Generation: starling.Generation{Epoch: 1, Sequence: uint64(artifact)},
	}
}

func (l *leader) setGoals(goals ...*starling.Goal) { l.mirror(starling.Mirror{Goals: goals}) }

// deploy commits a deployment of "web" in the region "west", and its artifact.
func (l *leader) deploy(artifact byte, d starling.Deployment) {
	d.ID, d.App, d.Home, d.Artifact = "d1", "web", "west", starling.Digest{artifact}
	d.Phase = cmp.Or(d.Phase, starling.PhaseReplicating)
	l.mirror(starling.Mirror{Deployments: []*starling.Deployment{&d}, Artifacts: []*starling.Artifact{{Digest: d.Artifact, Region: "west"}}})
}

// report moves the clock to a second of the test, and records reports of the first caches.
func (l *leader) report(second int, reports ...rpc.CacheReport) {
	l.Now = l.start.Add(time.Duration(second) * time.Second)
	for i, r := range reports {
		r.Name, r.Holds = l.names[i], slices.Clone(r.Holds)
		for j := range r.Holds {
			if r.Holds[j].Caches == nil {
				r.Holds[j].Caches = l.names
			}
		}
		if err := l.caches.Record(r, l.Now); err != nil {
			l.T.Fatalf("%v", err)
		}
	}
}

// holds returns a report on the artifact 1.
func holds(h rpc.CacheHold) rpc.CacheReport {
	h.Artifact = starling.Digest{1}
	return rpc.CacheReport{Holds: []rpc.CacheHold{h}}
}

var (
	unlisted = rpc.CacheReport{}
	begun    = holds(rpc.CacheHold{ChunksTotal: 9})
	whole    = holds(rpc.CacheHold{Complete: true})
	failed   = holds(rpc.CacheHold{Problem: "no room"})
)

// round updates the wants, and returns the decisions without committing them.
func (l *leader) round() []raftfsm.ArtifactPlaced {
	v := l.FSM.View()
	l.wants.ReviewCaches(l.caches, l.Now)
	l.wants.Update(v, l.dirs, &l.stored, "east", l.replicas)
	return l.placer.Next(v, raftfsm.View.PlacedAll, l.wants, l.caches, l.replicas)
}

// wanted runs a round, and returns the artifacts that the caches are to hold, sorted.
func (l *leader) wanted() (artifacts []byte) {
	l.round()
	for _, w := range l.wants.Current().Wants {
		artifacts = append(artifacts, w.Artifact[0])
	}
	slices.Sort(artifacts)
	return artifacts
}

// learn passes on a batch of a region that has one cache.
func (l *leader) learn(region string, drafts ...rpc.BuildDraft) {
	caches := []starling.Node{teststate.Node(region, "c1", starling.RoleCache)}
	l.dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Caches: caches}, Drafts: drafts}, l.Now)
}

func TestSourcesAreTheOriginAndTheOtherFetchers(t *testing.T) {
	l := newLeader(t)
	l.deploy(1, starling.Deployment{Regions: []starling.Placing{{Name: "east"}, {Name: "north"}}})
	l.round()
	for _, region := range []string{"north", "south", "west"} {
		l.learn(region)
	}
	l.round()
	if got := l.wants.Current().Wants; len(got) != 1 || len(got[0].Sources) != 2 || got[0].Sources[0].Region != "west" || got[0].Sources[1].Region != "north" {
		t.Errorf("wants: %+v", got)
	}
}

func TestEarlierReleasesYieldToADeploymentThatDoesNotFit(t *testing.T) {
	const deployed, previous, running = 1, 2, 3
	short := func(r rpc.CacheReport, s rpc.Shortage) rpc.CacheReport { r.Short = &s; return r }
	full := rpc.Shortage{Full: true}
	for name, c := range map[string]struct {
		reports []rpc.CacheReport
		yield   bool
	}{
		"a full cache has failed":      {[]rpc.CacheReport{short(failed, full), begun}, true},
		"one of two full ones has":     {[]rpc.CacheReport{short(failed, full), short(begun, full)}, true},
		"a full cache has not failed":  {[]rpc.CacheReport{short(begun, full), begun}, false},
		"a cache with room has failed": {[]rpc.CacheReport{failed, short(failed, rpc.Shortage{})}, false},
		"an excluded cache has failed": {[]rpc.CacheReport{short(failed, rpc.Shortage{Full: true, Disk: true}), begun}, false},
	} {
		l, goal := newLeader(t, "a", "b"), goalOf("web", running)
		goal.Previous = starling.Digest{previous}
		l.setGoals(goal)
		l.deploy(deployed, starling.Deployment{})
		l.round()
		l.report(0, c.reports...)
		if got := l.wanted(); slices.Contains(got, previous) == c.yield || !slices.Contains(got, running) {
			t.Errorf("%s: wanted %v", name, got)
		}
		l.deploy(deployed, starling.Deployment{Phase: starling.PhaseFailed})
		if l.round(); !slices.Equal(l.wanted(), []byte{previous, running}) {
			t.Errorf("%s: after the deployment, wanted %v", name, l.wanted())
		}
	}
}
