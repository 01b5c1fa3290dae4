package httpapi

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The client and the API agree on every call.
func TestClientSpeaksTheAPI(t *testing.T) {
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b), Metrics: http.NotFoundHandler(), Version: "test"})
	c, err := client.New(client.Config{Addr: srv.URL, HTTP: srv.Client()})
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}

	none := uint64(0)
	app := starling.App{Name: "hello", Source: starling.SourceSpec{Git: "https://git.example/x"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	applied, err := c.ApplyApp(ctx, app, &none)
	check(err)
	if applied.Home != "r1" || applied.Build.Timeout == 0 {
		t.Errorf("applied %+v", applied)
	}
	if _, err := c.ApplyApp(ctx, app, &none); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("creating it again: %v", err)
	}
	_, err = c.ApplyApp(ctx, *applied, &applied.Revision)
	check(err)
	apps, err := c.Apps(ctx)
	check(err)
	if len(apps) != 1 {
		t.Errorf("%d apps", len(apps))
	}
	_, err = c.App(ctx, "hello")
	check(err)

	d, err := c.Submit(ctx, starling.Submission{App: "hello", SHA: sha, IdempotencyKey: "k"})
	check(err)
	why, err := c.Why(ctx, d.ID, "", "")
	check(err)
	if len(why.WaitsFor) != 1 || why.Account != nil {
		t.Errorf("why: %+v", why)
	}
	why, err = c.Why(ctx, d.ID, "m1", "r1")
	check(err)
	if why.Account == nil || len(why.Account.Sources) != 1 || why.Account.Sources[0].Bytes != 7 {
		t.Errorf("why of m1: %+v", why)
	}
	for _, bad := range [][2]string{{"M 1", ""}, {"m1", "../r1"}, {"", "r1"}} {
		if _, err := c.Why(ctx, d.ID, bad[0], bad[1]); !starling.IsInvalid(err) {
			t.Errorf("why of %q: %v", bad, err)
		}
	}
	if _, err := c.Why(ctx, d.ID, "m9", ""); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("why of a machine that is not there: %v", err)
	}
	cells, err := c.DeploymentCells(ctx, d.ID, "")
	check(err)
	if len(cells) != 1 || cells[0].Cell != "c1" || cells[0].Counts.Absent != 1 {
		t.Errorf("cells: %+v", cells)
	}
	if _, err := c.DeploymentCells(ctx, d.ID, "../r1"); !starling.IsInvalid(err) {
		t.Errorf("cells of no region: %v", err)
	}
	if _, err := c.DeploymentCells(ctx, d.ID, "r9"); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("cells of a region that is not there: %v", err)
	}
	again, err := c.Submit(ctx, starling.Submission{App: "hello", SHA: sha, IdempotencyKey: "k"})
	check(err)
	if d.ID != again.ID || d.Actor != "anonymous" || d.Phase != starling.PhaseQueued {
		t.Errorf("submitted %+v and %+v", d, again)
	}
	_, err = c.Deployment(ctx, d.ID)
	check(err)
	list, err := c.Deployments(ctx, starling.DeploymentFilter{App: "hello", Active: true, Limit: 10})
	check(err)
	if len(list) != 1 {
		t.Errorf("%d deployments", len(list))
	}
	if paused, err := c.Act(ctx, d.ID, starling.ActionPause); err != nil || !paused.Paused {
		t.Errorf("paused %+v, %v", paused, err)
	}
	wave := 0
	if _, err := c.ActWith(ctx, d.ID, starling.ActionPromote, starling.ActionOptions{Wave: &wave, All: true}); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("promoted in the queue: %v", err)
	}
	if _, err := c.Rollback(ctx, "hello", 0, ""); !errors.Is(err, starling.ErrConflict) && !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("rolling back to nothing: %v", err)
	}
	if _, err := c.Order(ctx, "hello", starling.OrderStop, starling.OrderOptions{AtOnce: true}, "stop"); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("stopping what runs nowhere: %v", err)
	}
	b.writeLog(d.ID, "building\n", true)
	var log strings.Builder
	if next, err := c.BuildLog(ctx, d.ID, 0, true, &log); err != nil || next != 9 || log.String() != "building\n" {
		t.Errorf("log %q, %d, %v", log.String(), next, err)
	}
	ended, err := c.Act(ctx, d.ID, starling.ActionCancel)
	check(err)
	waited, err := c.Wait(ctx, d.ID, time.Millisecond, nil)
	check(err)
	if ended.Phase != starling.PhaseCancelled || waited.Phase != ended.Phase {
		t.Errorf("ended %s, waited for %s", ended.Phase, waited.Phase)
	}
	releases, err := c.Releases(ctx, "hello")
	check(err)
	if releases == nil || len(releases) != 0 {
		t.Errorf("releases %v, want an empty list", releases)
	}

	content := []byte("content")
	chunk := starling.DigestOf(content)
	missing, err := c.MissingChunks(ctx, []starling.Digest{chunk})
	check(err)
	if !slices.Equal(missing, []starling.Digest{chunk}) {
		t.Errorf("missing %v", missing)
	}
	check(c.PutChunk(ctx, chunk, content))
	if err := c.PutChunk(ctx, chunk, []byte("else")); err == nil {
		t.Error("stored a chunk under another's digest")
	}
	got, err := c.Chunk(ctx, chunk)
	check(err)
	if !bytes.Equal(got, content) {
		t.Errorf("chunk %q", got)
	}
	m := starling.Manifest{Version: 1, Chunker: "x", Files: []starling.File{{Path: "f", Kind: starling.KindFile, Size: 7}}, Chunks: []starling.Chunk{{Digest: chunk, Size: 7}}}
	encoded, err := m.Encode()
	check(err)
	art, err := c.RegisterArtifact(ctx, "hello", encoded)
	check(err)
	_, err = c.Artifact(ctx, art.Digest)
	check(err)
	if arts, err := c.Artifacts(ctx); err != nil || len(arts) != 1 {
		t.Errorf("artifacts %v, %v", arts, err)
	}
	if arts, err := c.ArtifactsOfSize(ctx, 7, 1, 3); err != nil || len(arts) != 1 {
		t.Errorf("artifacts of that size %v, %v", arts, err)
	}
	if man, err := c.Manifest(ctx, art.Digest); err != nil || !bytes.Equal(man, encoded) {
		t.Errorf("manifest %q, %v", man, err)
	}

	_, err = c.Regions(ctx)
	check(err)
	_, err = c.Nodes(ctx)
	check(err)
	_, err = c.Leader(ctx)
	check(err)
	_, err = c.RaftPeers(ctx)
	check(err)
	check(c.RemovePeer(ctx, "s9"))
	if err := c.TransferLeadership(ctx); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("transfer: %v", err)
	}
	if n, err := c.JoinServers(ctx, []string{"10.0.0.1"}); err != nil || n != 1 {
		t.Errorf("join %d, %v", n, err)
	}
	check(c.ForceLeave(ctx, "m2"))
	tok, err := c.CreateToken(ctx, starling.NewToken{Name: "ci", Role: starling.ACLDeployer})
	check(err)
	tokens, err := c.Tokens(ctx)
	check(err)
	if len(tokens) != 1 || !tokens[0].Hash.IsZero() || tok.Secret == "" || !tok.Hash.IsZero() {
		t.Errorf("tokens %+v, issued %+v", tokens, tok)
	}
	check(c.RevokeToken(ctx, tok.ID))
}
