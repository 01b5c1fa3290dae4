package status_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/jobs"
)

// built ends the build of a deployment with an artifact and what its commit brought.
func built(b *servertest.Bench, id string, artifact starling.Digest, commits *starling.CommitLog) {
	b.T.Helper()
	lease := b.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0", Deployment: id})
	b.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{
		ID: id, Lease: lease.Index, Artifact: starling.Artifact{Digest: artifact, Bytes: 1000, Chunks: 10}, Commits: commits,
	})
}

func TestHistoryTellsWhatEachDeploymentChanged(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", nil)
	term := b.Elect()
	from := starling.Origin{Addr: "10.0.0.9", Agent: "curl/8\x1b[2J" + strings.Repeat("x", 400), Token: "tok-1"}
	first, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: strings.Repeat("a1", 20), From: from})
	if err != nil {
		t.Fatal(err)
	}
	built(b, first.ID, starling.DigestOf([]byte("v1")), nil)
	b.RollOut(term, first.ID, "m0", "m1")
	b.Reapply(func(a *starling.App) { a.Deploy.Keep = 7 })
	second, _, err := b.Server.Deploy.Submit(t.Context(), "bob", starling.Submission{App: "web", SHA: strings.Repeat("b2", 20)})
	if err != nil {
		t.Fatal(err)
	}
	if j := jobs.JobOf(b.FSM.View(), second); j.Since != first.SHA {
		t.Errorf("the worker is to list commits since %q", j.Since)
	}
	built(b, second.ID, starling.DigestOf([]byte("v2")), &starling.CommitLog{Since: first.SHA, Commits: []starling.Commit{{SHA: "b2b2b2b2b2b2", Subject: "two"}, {SHA: "a3a3a3a3a3a3", Subject: "one"}}})
	b.RollOut(term, second.ID, "m0", "m1")

	all, err := b.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 10})
	if err != nil || len(all) != 2 {
		t.Fatalf("%+v, %v", all, err)
	}
	if e := all[0]; e.ID != second.ID || e.Actor != "bob" || len(e.Changes) != 1 || e.Changes[0].Field != "deploy.keep" || len(e.Commits.Commits) != 2 {
		t.Errorf("the second: %+v", e)
	}
	if e := all[1]; e.From == nil || e.From.Addr != from.Addr || e.From.Token != "tok-1" || strings.ContainsRune(e.From.Agent, 0x1b) || len(e.From.Agent) != starling.MaxOriginBytes {
		t.Errorf("the first: %+v, %+v", e, e.From)
	}
	if page, err := b.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 1}); err != nil || len(page) != 1 || len(page[0].Changes) != 1 {
		t.Errorf("a page of one: %+v, %v", page, err)
	}
	diff, err := b.Server.Status.Diff(t.Context(), "web", first.ID, second.ID)
	if err != nil || len(diff.Changes) != 1 || len(diff.Commits) != 2 || len(diff.Gaps) != 0 {
		t.Errorf("%+v, %v", diff, err)
	}
	back, err := b.Server.Status.Diff(t.Context(), "web", second.ID, first.ID)
	if err != nil || len(back.Changes) != 1 || back.Changes[0].Old != "7" || len(back.Commits) != 0 || len(back.Removed) != 2 {
		t.Errorf("backwards: %+v, %v", back, err)
	}
	if _, err := b.Server.Status.Diff(t.Context(), "api", first.ID, second.ID); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("of another app: %v", err)
	}
	p, err := b.Server.Status.Provenance(t.Context(), second.ID)
	if err != nil || p.Artifact.Built == nil || p.Artifact.Built.Worker != "w1/0" || p.Artifact.Built.Deployment != second.ID || p.Cached || p.Problem == "" {
		t.Errorf("%+v, %v", p, err)
	}
}
