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

// withBuiltCommit returns a region in which commit 1 of web was built, in a sandbox, into artifact A.
func withBuiltCommit(t *testing.T) *driver {
	t.Helper()
	d := withWeb(t)
	d.queueBuild("build", 1)
	lease := d.do(TypeJobLease, JobLease{Worker: "w/0"}).Deployment.Lease
	d.do(TypeJobComplete, JobComplete{ID: "build", Lease: lease, Artifact: starling.Artifact{Digest: digestOf("A")}, Sandboxed: true, Commits: &starling.CommitLog{Omitted: 7}})
	d.endReplication("build")
	return d
}

func demandProvenance(a *starling.App) {
	a.Deploy.Provenance = &starling.ProvenanceDemand{Required: true}
}

func TestAQueuedRefTakesTheBuildOfItsCommit(t *testing.T) {
	d := withBuiltCommit(t)
	d.changeWeb(demandProvenance)
	d.do(TypeSubmit, Submit{ID: "d", App: "web", Ref: "main"})
	resolve := RefResolve{ID: "d", SHA: commitNumber(1)}
	wantError(t, "without an attestation", d.attempt(TypeRefResolve, resolve), starling.ErrConflict)
	resolve.Attested, resolve.Attestation = digestOf("A"), "signed"
	d.do(TypeRefResolve, resolve)
	got := d.job("d")
	wantEqual(t, "commit", got.SHA, commitNumber(1))
	wantEqual(t, "artifact", got.Artifact, digestOf("A"))
	wantEqual(t, "attestation", got.Spec.Deploy.Attestation, "signed")
}

func TestAResolvedRefTakesTheCommitsOfItsBuildFromLevel10(t *testing.T) {
	for level, want := range map[int]*starling.CommitLog{9: nil, 10: {Omitted: 7}} {
		d := withBuiltCommit(t)
		d.storedLevel = level
		d.do(TypeSubmit, Submit{ID: "d", App: "web", Ref: "main"})
		d.do(TypeRefResolve, RefResolve{ID: "d", SHA: commitNumber(1)})
		wantEqual(t, "commits", d.job("d").Commits, want)
	}
}

func TestOnlyADeploymentThatWaitsForItsRefIsResolved(t *testing.T) {
	for name, c := range map[string]struct {
		submit Submit
		leased bool
		commit int
	}{
		"a commit without a build": {submit: Submit{Ref: "main"}, commit: 2},
		"a worker has it":          {submit: Submit{Ref: "main"}, leased: true, commit: 1},
		"a provisional commit":     {submit: Submit{Ref: "main", SHA: commitNumber(2)}, commit: 1},
		"a pushed artifact":        {submit: Submit{Artifact: digestOf("pushed")}, commit: 1},
		"a build":                  {submit: Submit{Ref: "main", BuildOnly: &starling.BuildOnly{}}, commit: 1},
	} {
		d := withBuiltCommit(t)
		d.pushFor("web", "pushed")
		c.submit.ID, c.submit.App = "d", "web"
		if d.do(TypeSubmit, c.submit); c.leased {
			d.do(TypeJobLease, JobLease{Worker: "w/0"})
		}
		wantError(t, name, d.attempt(TypeRefResolve, RefResolve{ID: "d", SHA: commitNumber(c.commit)}), starling.ErrConflict)
	}
	wantError(t, "an unknown deployment", newDriver(t).attempt(TypeRefResolve, RefResolve{ID: "d"}), starling.ErrNotFound)
}

func TestARefNeedsABuildBlock(t *testing.T) {
	east, _, _ := released(t, 0)
	wantEqual(t, "invalid", starling.IsInvalid(east.attempt(TypeSubmit, Submit{ID: "d", App: "web", Ref: "main"})), true)
}

func TestACommitWithoutAnAttestedBuildIsBuilt(t *testing.T) {
	for name, commit := range map[string]int{"built before": 1, "never built": 2} {
		d := withBuiltCommit(t)
		d.changeWeb(demandProvenance)
		got := d.do(TypeSubmit, Submit{ID: "d", App: "web", SHA: commitNumber(commit), Attested: digestOf("other"), Attestation: "signed"}).Deployment
		if !got.Artifact.IsZero() || got.CacheHit || got.Sandboxed || got.Spec.Deploy.Attestation != "" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestARollbackMeetsTheCurrentDemandForProvenance(t *testing.T) {
	w := newWayBack(t)
	deploy := func(s Submit) uint64 {
		id, err := w.submit(s)
		wantError(t, "submission", err, nil)
		w.rollOut(id)
		w.succeed(id)
		return w.job(id).Generation.Sequence
	}
	plain := deploy(Submit{Artifact: digestOf("v1")})
	w.changeWeb(demandProvenance)
	attested := deploy(Submit{Artifact: digestOf("v2"), Attested: digestOf("v2"), Attestation: "signed v2"})
	deploy(Submit{Artifact: digestOf("v3"), Attested: digestOf("v3"), Attestation: "signed v3"})
	rollBack := func(id string, to uint64) error {
		return w.attempt(TypeSubmit, Submit{ID: id, App: "web", Rollback: true, RollbackTo: to})
	}
	wantError(t, "to a release from before the demand", rollBack("refused", plain), starling.ErrConflict)
	wantError(t, "to an attested release", rollBack("demanded", attested), nil)
	wantEqual(t, "its attestation", w.job("demanded").Spec.Deploy.Attestation, "signed v2")
	w.changeWeb(func(a *starling.App) { a.Deploy.Provenance = nil })
	wantError(t, "without the demand", rollBack("free", attested), nil)
	wantEqual(t, "its attestation then", w.job("free").Spec.Deploy.Attestation, "")
}

func TestOnlyASignerBuildsAnAppThatNamesSigners(t *testing.T) {
	d := withWeb(t)
	d.changeWeb(func(a *starling.App) {
		a.Deploy.Provenance = &starling.ProvenanceDemand{Required: true, Signers: []string{"east/trusted"}}
	})
	d.do(TypeSubmit, Submit{ID: "d", App: "web", SHA: commitNumber(1)})
	wantEqual(t, "another worker", d.do(TypeJobLease, JobLease{Worker: "other/0"}).Deployment, nil)
	d.do(TypeJobLease, JobLease{Worker: "trusted/0"})
	wantEqual(t, "worker", d.job("d").Worker, "trusted/0")
}

func TestAnImageWaitsForAWorkerThatImportsImages(t *testing.T) {
	d := newDriver(t)
	d.do(TypeAppApply, AppApply{App: starling.App{Name: "web", Source: starling.SourceSpec{Image: "registry.example/web"}, Deploy: starling.DeploySpec{Container: &starling.Container{}}}})
	d.do(TypeSubmit, Submit{ID: "d", App: "web", Image: "registry.example/web:v1"})
	wantEqual(t, "another worker", d.do(TypeJobLease, JobLease{Worker: "old/0"}).Deployment, nil)
	d.do(TypeJobLease, JobLease{Worker: "new/0", Images: true})
	wantEqual(t, "worker and image", d.job("d").Worker+" "+d.job("d").Image, "new/0 registry.example/web:v1")
}

func TestGoalsNameTheirCommitFromLevel5(t *testing.T) {
	for level, want := range map[int]string{4: "", 5: commitNumber(1)} {
		w := newStoredWayBack(t, level)
		w.do(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digestOf("r"), SHA: commitNumber(1)}})
		w.release("web", "r", starling.PhaseSucceeded)
		wantEqual(t, "commit", goalOf(t, w.driver, "web").SHA, want)
	}
}
