package replica_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/archive"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// pages lists everything in pages.
func pages(b *servertest.Bench, app string, limit int) (ids []string, records map[string]string) {
	b.T.Helper()
	records = map[string]string{}
	for f := (starling.DeploymentFilter{App: app, Limit: limit}); ; f.Before = ids[len(ids)-1] {
		page := b.Server.Replica.Deployments(f)
		for _, d := range page {
			ids = append(ids, d.ID)
			records[d.ID] = servertest.Text(b.T, d)
		}
		if len(page) < limit {
			return ids, records
		}
	}
}

func TestTheArchiveReadsLikeTheRest(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History.Recent = 100 })
	lead := b.Elect()
	ids, want := b.Past(700)
	if steps := b.Tidy(lead); steps != 2 {
		t.Fatalf("%d steps, want two segments of %d", steps, raftfsm.MaxSegmentDeployments)
	}
	if h := b.FSM.View().HistoryOf("east"); h.Ended != 700-512 || h.Archived != 512 {
		t.Fatalf("%+v", h)
	}
	check := func(when string) {
		t.Helper()
		for id, record := range want {
			d, ok := b.Server.Replica.Deployment(id)
			if !ok || servertest.Text(t, d) != record {
				t.Fatalf("%s: %s is %v, %+v", when, id, ok, d)
			}
		}
		for _, limit := range []int{1000, 256, 37} {
			got, records := pages(b, "", limit)
			if strings.Join(got, " ") != strings.Join(ids, " ") {
				t.Fatalf("%s: in pages of %d: %v", when, limit, got)
			}
			for id, record := range records {
				if want[id] != record {
					t.Fatalf("%s: listed %s as %s", when, id, record)
				}
			}
		}
		if got, _ := pages(b, "east-one", 50); len(got) != 234 || got[233] != "east-0" || got[0] != "east-699" {
			t.Fatalf("%s: of an app: %d, %v", when, len(got), got)
		}
	}
	check("archived")

	if region := route.HomeIn(b.FSM.View(), "", "east-0"); region != "east" {
		t.Errorf("the home of an archived deployment is %q", region)
	}
	if region := route.HomeIn(b.FSM.View(), "east-one", "none"); region != "" {
		t.Errorf("the home of an unknown deployment is %q", region)
	}
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "east-0", starling.ActionPause, starling.ActionOptions{}); !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "has ended") {
		t.Errorf("pause of an archived deployment: %v", err)
	}
	if d, err := b.Server.Deploy.Act(t.Context(), "ann", "east-0", starling.ActionCancel, starling.ActionOptions{}); err != nil || d.ID != "east-0" {
		t.Errorf("its cancellation again: %v", err)
	}
	if part, err := b.Server.Jobs.BuildLog(t.Context(), "east-0", 0); err != nil || !part.Done {
		t.Errorf("its log: %+v, %v", part, err)
	}
	if ds := b.Server.Replica.Deployments(starling.DeploymentFilter{Before: "east-none"}); len(ds) != 0 {
		t.Errorf("before an unknown one: %d", len(ds))
	}

	var snap bytes.Buffer
	if err := b.FSM.View().WriteSnapshot(&snap); err != nil {
		t.Fatal(err)
	}
	if err := b.FSM.Restore(io.NopCloser(&snap)); err != nil {
		t.Fatal(err)
	}
	check("restored")
}

func TestRetention(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History = archive.History{Keep: 400, Recent: 100} })
	ids, _ := b.Past(800)
	b.Tidy(b.Elect())
	got, _ := pages(b, "", 1000)
	if len(got) < 400 || len(got) > 400+raftfsm.MaxSegmentDeployments || strings.Join(got, " ") != strings.Join(ids[:len(got)], " ") {
		t.Errorf("%d are left, want the newest 400 and less than a segment more", len(got))
	}
	if _, ok := b.Server.Replica.Deployment("east-0"); ok {
		t.Error("the oldest is still there")
	}

	b = servertest.NewBench(t, "east", func(c *server.Config) { c.History = archive.History{MaxAge: 2 * time.Hour, Recent: 100} })
	b.Past(800)
	lead := b.Elect()
	b.Tidy(lead)
	if got, _ := pages(b, "", 1000); len(got) != 800-512 {
		t.Errorf("%d of one a minute are left, want those that were not archived", len(got))
	}
	b.Clock.Advance(time.Hour)
	if n := b.Tidy(lead); n != 0 {
		t.Errorf("%d steps more: what is not archived stays", n)
	}
	for _, h := range []archive.History{{Keep: -1}, {Keep: archive.MaxHistoryKeep + 1}, {MaxAge: time.Minute}, {Recent: archive.MaxHistoryRecent + 1}} {
		if err := h.SetDefaults(); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", h, err)
		}
	}
}

// Of other regions' apps less is kept.
func TestCopiesAreArchivedToo(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History.Recent = 5_000 })
	west := servertest.NewBench(t, "west", nil)
	west.Past(1_400)
	from := uint64(0)
	for {
		m := west.FSM.View().ChangedSince("west", from)
		if m.Index == from {
			break
		}
		from = m.Index
		b.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: m})
	}
	// What has ended, in the archive or not, follows its app when another region takes over.
	defer func() {
		epoch := b.FSM.View().NextEpoch("west")
		for i := range 3 {
			if r := b.Must(raftfsm.TypeTakeover, raftfsm.Takeover{From: "west", Epoch: epoch}); r.Takeover.Stage == starling.TakeoverDone {
				break
			} else if i == 2 {
				t.Fatalf("takeover: %+v", r.Takeover)
			}
		}
		for _, id := range []string{"west-0", "west-1399"} {
			if home := route.HomeIn(b.FSM.View(), "", id); home != "east" {
				t.Errorf("%s is to be read in %q", id, home)
			}
			d, ok := b.Server.Replica.Deployment(id)
			if !ok || d.Home != "west" {
				t.Fatalf("%s: %+v", id, d)
			}
			// And a retry that had been meant for the old home finds it.
			app := map[string]string{"west-0": "west-one", "west-1399": "west-two"}[id]
			again := starling.Submission{App: app, Artifact: d.Artifact, IdempotencyKey: id}
			d, created, err := b.Server.Deploy.Submit(t.Context(), "ann", again)
			if err != nil || created || d.ID != id {
				t.Errorf("the retry of %s: %+v, created %v, %v", id, d, created, err)
			}
			again.Artifact, again.SHA = starling.Digest{}, strings.Repeat("a", 40)
			if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", again); !servertest.ReusedKeyOf(err, id) {
				t.Errorf("its key with other content: %v", err)
			}
		}
	}()
	b.Tidy(b.Elect())
	if h := b.FSM.View().HistoryOf("west"); h.Ended+h.Archived != 1_400 || h.Archived == 0 {
		t.Errorf("%+v", h)
	}
	// Sent again, as by a home that was restored, they are not doubled.
	again := west.FSM.View().ChangedSince("west", 0)
	again.Index = from + 1
	b.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: again})
	if h := b.FSM.View().HistoryOf("west"); h.Ended+h.Archived != 1_400 {
		t.Errorf("sent again: %+v", h)
	}
}

// A retry gets the deployment it made, also out of the archive, for as long as that is there.
func TestARetryOfWhatIsArchived(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History.Recent = 100 })
	lead := b.Elect()
	ids, want := b.Past(600)
	b.Tidy(lead)
	art := starling.DigestOf([]byte("x"))
	submit := func(app, key string) (*starling.Deployment, bool, error) {
		return b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: app, Artifact: art, IdempotencyKey: key})
	}
	apps := []string{"east-one", "east-two", "east-two"}
	for _, when := range []string{"archived", "restored"} {
		for i, id := range ids {
			app := apps[(len(ids)-1-i)%3]
			d, created, err := submit(app, id)
			if err != nil || created || servertest.Text(t, d) != want[id] {
				t.Fatalf("%s: the retry of %s: %+v, created %v, %v", when, id, d, created, err)
			}
		}
		if _, _, err := b.Server.Deploy.Rollback(t.Context(), "ann", "east-one", starling.RollbackOptions{}, "east-0", starling.Origin{}); !servertest.ReusedKeyOf(err, "east-0") {
			t.Errorf("%s: a rollback with that key: %v", when, err)
		}
		var snap bytes.Buffer
		if err := errors.Join(b.FSM.View().WriteSnapshot(&snap), b.FSM.Restore(io.NopCloser(&snap))); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := submit("east-two", "east-0"); !servertest.ReusedKeyOf(err, "east-0") {
		t.Errorf("the same key for another app: %v", err)
	}
	less := b.Server.Replica.History
	less.Keep = 200
	if err := b.Server.Replica.SetHistory(less); err != nil {
		t.Fatal(err)
	}
	b.Tidy(lead)
	if _, ok := b.Server.Replica.Deployment("east-0"); ok {
		t.Fatal("the oldest is still there")
	}
	if d, created, err := submit("east-one", "east-0"); err != nil || !created {
		t.Errorf("the key of what was dropped: %+v, created %v, %v", d, created, err)
	}
}

// A retry whose deployment cannot be read is refused rather than deployed again.
func TestARetryOfWhatCannotBeRead(t *testing.T) {
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History.Recent = 10 })
	b.Elect()
	b.Past(300)
	p, err := archive.Pack("east", b.FSM.View().Archivable("east", 10))
	if err != nil {
		t.Fatal(err)
	}
	p.Data = p.Data[:len(p.Data)/2]
	b.Must(raftfsm.TypeHistoryArchive, p)
	sub := starling.Submission{App: "east-one", SHA: strings.Repeat("a", 40), IdempotencyKey: "east-255"}
	if d, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); err == nil || errors.Is(err, starling.ErrCorrupt) {
		t.Errorf("a segment that is cut off: %+v, %v", d, err)
	}
	l, _ := b.FSM.View().Archived("east-0")
	if d, err := archive.Submitted(l, "another key with its hash"); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("another key: %+v, %v", d, err)
	}
	if n := len(b.FSM.View().Active()); n != 0 {
		t.Errorf("%d new deployments", n)
	}
}

func TestABrokenSegmentIsToldAndLeftOut(t *testing.T) {
	b := servertest.NewBench(t, "east", func(c *server.Config) { c.History.Recent = 10 })
	ids, _ := b.Past(300)
	ds := b.FSM.View().Archivable("east", 10)
	p, err := archive.Pack("east", ds)
	if err != nil {
		t.Fatal(err)
	}
	whole := p.Data
	p.Data = whole[:len(whole)/2]
	b.Must(raftfsm.TypeHistoryArchive, p)
	if got, _ := pages(b, "", 1000); len(got) != 300-256 {
		t.Errorf("%d of %d listed", len(got), len(ids))
	}
	if _, ok := b.Server.Replica.Deployment(ds[255].ID); ok {
		t.Error("read from a segment that is cut off")
	}
}
