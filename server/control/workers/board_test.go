package workers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestWorkerThatCannotSignStillRunsHooks(t *testing.T) {
	v := teststate.New(t).FSM.View()
	var b Board
	b.Tested("a", rpc.WorkerFault{Fault: starling.FaultCannotBuild, BuildsOnly: true}, v.Clock())
	b.AskedForHook("a", v.Clock())
	if b.Excludes(v, "a", Job{Key: "hook"}, v.Clock()) || !b.Excludes(v, "a", BuildJob(&starling.Deployment{}), v.Clock()) {
		t.Error("want it excluded from builds only")
	}
}

// region is the state and the board of a leader whose workers "a" and "b" have asked for a job.
type region struct {
	*teststate.Region
	board   Board
	members []starling.Node
	web     starling.App
}

func newRegion(t *testing.T) *region {
	r := &region{Region: teststate.New(t)}
	r.web = starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://example.org/web"}, Build: &starling.BuildSpec{Command: []string{"true"}}}
	r.members = []starling.Node{teststate.Node("east", "a", starling.RoleWorker), teststate.Node("east", "b", starling.RoleWorker)}
	r.board.SetMembers(r.members)
	r.board.Asked("a", r.Now)
	r.board.Asked("b", r.Now)
	return r
}

// submit queues the build "d1" of r.web.
func (r *region) submit() Job {
	r.Must(raftfsm.TypeAppApply, raftfsm.AppApply{App: r.web})
	r.Submit("d1", "web")
	d, _ := r.FSM.View().Deployment("d1")
	return BuildJob(d)
}

func (r *region) cordon(worker string) {
	r.Must(raftfsm.TypeWorkerStanding, raftfsm.WorkerStanding{Name: worker, Standing: starling.StandingDraining, Cordon: true})
}

func (r *region) demandSigner(worker string) {
	r.web.Deploy.Provenance = &starling.ProvenanceDemand{Required: true, Signers: []string{"east/" + worker}}
}

// useDockerfile makes "web" a Dockerfile, and records what the first workers report.
func (r *region) useDockerfile(support ...rpc.DockerfileSupport) {
	r.web.Build = &starling.BuildSpec{Dockerfile: "Dockerfile"}
	for i, s := range support {
		r.board.SetDockerfileSupport(r.members[i].Name, s)
	}
}

var (
	noEngine = rpc.DockerfileSupport{Problem: "no engine"}
	buildah  = rpc.DockerfileSupport{Able: true}
	buildKit = rpc.DockerfileSupport{Able: true, BuildKit: true}
	diskFull = rpc.WorkerFault{Fault: starling.FaultDiskFull}
)

func TestAFailedBuildIsRepeatedIfAnotherWorkerCanRunIt(t *testing.T) {
	wait := func(r *region) { r.Now = r.Now.Add(time.Minute) }
	for name, c := range map[string]struct {
		other func(*region)
		retry bool
	}{
		"works":                     {func(*region) {}, true},
		"is dead":                   {func(r *region) { r.members[1].Alive = false; r.board.SetMembers(r.members) }, false},
		"is silent":                 {wait, false},
		"sends heartbeats":          {func(r *region) { wait(r); r.board.Heard("b", r.Now) }, true},
		"was not heard in a stall":  {func(r *region) { wait(r); r.board.Stalled(r.Now, time.Minute) }, true},
		"is broken":                 {func(r *region) { r.board.Tested("b", diskFull, r.Now) }, false},
		"asks again after a repair": {func(r *region) { r.board.Tested("b", diskFull, r.Now); r.board.Asked("b", r.Now) }, true},
		"is cordoned":               {func(r *region) { r.cordon("b") }, false},
		"is selected":               {func(r *region) { r.web.Build.Workers = "role == web" }, true},
		"is not selected":           {func(r *region) { r.web.Build.Workers = "name == a" }, false},
		"is no signer":              {func(r *region) { r.demandSigner("a") }, false},
		"builds Dockerfiles":        {func(r *region) { r.useDockerfile(buildah, buildah) }, true},
		"builds no Dockerfiles":     {func(r *region) { r.useDockerfile(buildah, noEngine) }, false},
	} {
		r := newRegion(t)
		c.other(r)
		job := r.submit()
		if got := r.board.Failed(r.FSM.View(), "a", job, rpc.WorkerFault{}, r.Now); got != c.retry {
			t.Errorf("the other worker %s: retry: %t", name, got)
		}
	}
}

func TestAWorkerThatLostABuildIsNotPausedOnceItIsBack(t *testing.T) {
	r := newRegion(t)
	r.board.LostBuild(&starling.Deployment{ID: "d1", Worker: "a/0"})
	if got := r.board.FailedOn("d1"); !slices.Equal(got, []string{"a"}) {
		t.Errorf("failed on %v", got)
	}
	r.board.Asked("a", r.Now)
	r.board.Built("b", "d1", r.Now)
	if got := r.board.Broken("east", r.Now); len(got) > 0 {
		t.Errorf("broken: %+v", got)
	}
}

func TestTheDetailOfAFaultIsBounded(t *testing.T) {
	r := newRegion(t)
	r.board.Tested("a", rpc.WorkerFault{Fault: starling.FaultDiskFull, Detail: strings.Repeat("x", 1000)}, r.Now)
	if got := r.board.Broken("east", r.Now); len(got) != 1 || len(got[0].Detail) > 240 {
		t.Errorf("broken: %+v", got)
	}
}
