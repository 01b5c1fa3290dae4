package raftfsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A branch's commit is in the record once a worker has found it, and the next deployment of
// that commit, by whatever name, finds what was built.
func TestARefIsResolvedByItsWorker(t *testing.T) {
	d := newDriver(t)
	commit, tag := strings.Repeat("c", 40), strings.Repeat("7", 40)
	art := func(s string) starling.Artifact {
		return starling.Artifact{Digest: starling.DigestOf([]byte(s)), Bytes: 1, Files: 1, Chunks: 1, Region: "east"}
	}
	d.must(d.cmd(TypeAppApply, AppApply{App: buildable("web")}))
	d.must(d.cmd(TypeSubmit, Submit{ID: "d1", App: "web", Ref: "main"}))
	lease := d.must(d.cmd(TypeJobLease, JobLease{Worker: "w/0"}))[0].Deployment
	if lease == nil || lease.Ref != "main" || lease.SHA != "" {
		t.Fatalf("%+v", lease)
	}
	if r := d.try(d.cmd(TypeJobComplete, JobComplete{ID: "d1", Lease: lease.Lease, Artifact: art("main")})); !starling.IsInvalid(r[0].Err) {
		t.Errorf("without a commit: %v", r[0].Err)
	}
	done := d.cmd(TypeJobComplete, JobComplete{ID: "d1", Lease: lease.Lease, SHA: commit, Artifact: art("main")})
	for range 2 { // its answer may be lost
		if r := d.must(done)[0]; r.Deployment.SHA != commit || r.Deployment.Ref != "main" || r.Artifact.SHA != commit || r.Artifact.BuildKey != r.Deployment.Spec.BuildKey(commit) {
			t.Fatalf("%+v, %+v", r.Deployment, r.Artifact)
		}
	}
	d.must(d.cmd(TypeFinish, Finish{ID: "d1", Phase: starling.PhaseCancelled}))
	if r := d.must(d.cmd(TypeSubmit, Submit{ID: "d2", App: "web", SHA: commit}))[0].Deployment; !r.CacheHit || r.Artifact != art("main").Digest {
		t.Errorf("the same commit is built again: %+v", r)
	}
	d.must(d.cmd(TypeFinish, Finish{ID: "d2", Phase: starling.PhaseCancelled}))

	// The id of an annotated tag becomes that of its commit.
	d.must(d.cmd(TypeSubmit, Submit{ID: "d3", App: "web", SHA: tag}))
	lease = d.must(d.cmd(TypeJobLease, JobLease{Worker: "w/0"}))[0].Deployment
	if r := d.must(d.cmd(TypeJobComplete, JobComplete{ID: "d3", Lease: lease.Lease, SHA: commit, Artifact: art("main")}))[0].Deployment; r.SHA != commit || r.Ref != tag {
		t.Errorf("%+v", r)
	}
	d.must(d.cmd(TypeFinish, Finish{ID: "d3", Phase: starling.PhaseCancelled}))

	// What a branch is now is never taken from what was built for the commit that it was.
	if r := d.must(d.cmd(TypeSubmit, Submit{ID: "d4", App: "web", SHA: commit, Ref: "refs/heads/main"}))[0].Deployment; r.CacheHit || !r.Artifact.IsZero() || r.SHA != commit {
		t.Errorf("%+v", r)
	}
	for what, p := range map[string]Submit{
		"an option":       {ID: "x", App: "web", Ref: "--upload-pack=x"},
		"and an artifact": {ID: "x", App: "web", Ref: "main", Artifact: art("main").Digest},
	} {
		if r := d.try(d.cmd(TypeSubmit, p)); !starling.IsInvalid(r[0].Err) {
			t.Errorf("%s: %v", what, r[0].Err)
		}
	}
}

// A worker that knows commits only, and no secrets, gets the first job that is one for it.
func TestAnOldWorkerGetsWhatItKnows(t *testing.T) {
	d := newDriver(t)
	for _, app := range []string{"a", "b"} {
		d.must(d.cmd(TypeAppApply, AppApply{App: buildable(app)}))
	}
	d.must(d.cmd(TypeSubmit, Submit{ID: "ref", App: "a", Ref: "main"}))
	c := buildable("c")
	c.Build.Secrets = []string{"TOKEN"}
	d.must(d.cmd(TypeAppApply, AppApply{App: c}))
	d.must(d.cmd(TypeSecretSet, SecretSet{"c", "TOKEN", []byte("x"), nil}))
	d.must(d.cmd(TypeSubmit, Submit{ID: "secret", App: "c", SHA: strings.Repeat("c", 40)}))
	old := JobLease{Worker: "w/0", NoRefs: true}
	if r := d.must(d.cmd(TypeJobLease, old))[0]; r.Deployment != nil {
		t.Errorf("%+v", r.Deployment)
	}
	d.must(d.cmd(TypeSubmit, Submit{ID: "sha", App: "b", SHA: strings.Repeat("c", 40)}))
	old.Deployment = "ref"
	if r := d.must(d.cmd(TypeJobLease, old))[0]; r.Deployment == nil || r.Deployment.ID != "sha" {
		t.Errorf("%+v", r.Deployment)
	}
	if r := d.must(d.cmd(TypeJobLease, JobLease{Worker: "w/1"}))[0]; r.Deployment == nil || r.Deployment.ID != "ref" {
		t.Errorf("%+v", r.Deployment)
	}
}

func buildable(name string) starling.App {
	a := starling.App{Name: name, Source: starling.SourceSpec{Git: "https://git.example/" + name}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	a.SetDefaults()
	return a
}

func TestPromotionKeepsItsCommits(t *testing.T) {
	east, _, _ := released(t, 1)
	commits := &starling.CommitLog{Commits: []starling.Commit{{SHA: strings.Repeat("a", 40), Subject: "Add a cart"}}}
	carried := &Carried{SHA: commits.Commits[0].SHA, Commits: commits, Promotion: &starling.Promotion{Environment: "staging"}}
	release, _ := east.fsm.View().Release("web")
	east.must(east.cmd(TypeSubmit, Submit{ID: "promoted", App: "web", Artifact: release.Artifact, Regions: []string{"east"}, Carried: carried}))
	if d, _ := east.fsm.View().Deployment("promoted"); !reflect.DeepEqual(d.Commits, commits) {
		t.Errorf("commits: %+v", d.Commits)
	}
}
