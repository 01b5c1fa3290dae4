package status_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestADiffListsOnlyCommitsThatAreKnownToDiffer(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", nil)
	term := b.Elect()
	sha := func(digit string) string { return strings.Repeat(digit, 40) }
	deploy := func(digit string, log starling.CommitLog, subject string) string {
		d, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: sha(digit)})
		if err != nil {
			t.Fatal(err)
		}
		log.Commits = []starling.Commit{{SHA: sha(digit), Subject: subject}}
		built(b, d.ID, starling.DigestOf([]byte(digit)), &log)
		b.RollOut(term, d.ID, "m0", "m1")
		return d.ID
	}
	first := deploy("a", starling.CommitLog{}, "first")
	deploy("b", starling.CommitLog{Since: sha("a")}, "bad")
	rollback, _, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
	if err != nil {
		t.Fatal(err)
	}
	b.RollOut(term, rollback.ID, "m0", "m1")
	fix := deploy("c", starling.CommitLog{Since: sha("a")}, "fix")
	deploy("d", starling.CommitLog{Since: sha("c"), Omitted: 200}, "last of many")

	subjects := func(all []starling.Commit) (out []string) {
		for _, c := range all {
			out = append(out, c.Subject)
		}
		return out
	}
	for _, c := range []struct {
		from, to, want string
		incomplete     bool // no worker is there to read the repository
	}{
		{first, fix, "+[fix] 0 -[] 0", false},
		{"1", "4", "+[fix] 0 -[] 0", false},
		{"4", "1", "+[] 0 -[fix] 0", false},
		{"2", rollback.ID, "+[] 0 -[bad] 0", false},
		{"1", "3", "+[] 0 -[] 0", false},
		{"2", "4", "+[] 0 -[] 0", true},
		{"5", "1", "+[] 0 -[last of many] 201", true},
	} {
		d, err := b.Server.Status.Diff(t.Context(), "web", c.from, c.to)
		if err != nil {
			t.Fatalf("%s to %s: %v", c.from, c.to, err)
		}
		got := fmt.Sprintf("+%v %d -%v %d", subjects(d.Commits), d.Omitted, subjects(d.Removed), d.RemovedOmitted)
		if got != c.want || len(d.Gaps) > 0 != c.incomplete || d.Problem != "" != c.incomplete || !strings.HasPrefix(d.From, "d-") {
			t.Errorf("%s to %s: %s, want %s: %+v", c.from, c.to, got, c.want, d)
		}
	}
	for _, number := range []string{"0", "9"} {
		if _, err := b.Server.Status.Diff(t.Context(), "web", "1", number); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("release %s: %v", number, err)
		}
	}
	all, err := b.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 3})
	if err != nil || all[1].Kind != starling.KindDeploy || all[2].Kind != starling.KindRollback {
		t.Errorf("the kinds in the history: %+v, %v", all, err)
	}
}
