package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/webhook"
)

// roomy is two regions, with app hello at home in the first.
type roomy struct {
	*cluster
	repo   *repo
	r1, r2 *client.Client
	past   []*starling.Deployment
}

func TestManualMakeRoom(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Workers: 1, Machines: 2})
	r := &roomy{cluster: c, repo: newRepo(t), r1: c.apis["r1"], r2: c.apis["r2"]}
	c.use(c.w.Named("r2-server-1"))
	c.apply(r.r1, r.repo.app("hello", func(a *starling.App) {
		a.Source.Branch = "main"
		a.Build.Command = []string{"sh", "-c", "echo builds $(cat src/version); cp -R src out"}
		a.Deploy.Secrets = []string{"WORD"}
	}))
	for i := range 4 {
		version := fmt.Sprint("v", i)
		if _, err := r.r1.SetSecret(t.Context(), "hello", "WORD", []byte("word-"+version)); err != nil {
			t.Fatal(err)
		}
		r.past = append(r.past, c.deploy(r.r1, "hello", r.commit(version), starling.PhaseSucceeded))
	}
	r.deleteArtifact()
	r.keepQuota()
	r.move()
}

// commit makes a version that shares its first chunk with all others, and is healthy only with its own value of the secret.
func (r *roomy) commit(version string) string {
	files := release(version, true)
	files["src/check"] = "#!/bin/sh\ntest \"$WORD\" = word-" + version[:2] + "\n"
	files["src/assets"] = strings.Repeat("the same in all\n", 400_000)
	return r.repo.commit(files)
}

// onDisk counts the files in which the caches of all regions hold a blob.
func (r *roomy) onDisk(d starling.Digest) (n int) {
	for _, p := range r.w.WithRole(starling.RoleCache) {
		for _, dir := range []string{"manifests", "chunks/" + d.Hex()[:2]} {
			files, err := filepath.Glob(filepath.Join(filepath.Dir(p.Config), "data", "blobs", dir, d.Hex()+"*"))
			if err != nil {
				r.t.Fatal(err)
			}
			n += len(files)
		}
	}
	return n
}

func (r *roomy) freed(ds ...starling.Digest) {
	r.t.Helper()
	r.eventually(2*time.Minute, func() error {
		if i := slices.IndexFunc(ds, func(d starling.Digest) bool { return r.onDisk(d) > 0 }); i >= 0 {
			return fmt.Errorf("a cache still has %s", ds[i])
		}
		return nil
	})
}

func (r *roomy) chunks(artifact starling.Digest) (out []starling.Digest) {
	b, err := r.r1.Manifest(r.t.Context(), artifact)
	if err != nil {
		r.t.Fatal(err)
	}
	m, err := starling.DecodeManifest(b)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, c := range m.Chunks {
		out = append(out, c.Digest)
	}
	return out
}

func (r *roomy) deleteArtifact() {
	t, old := r.t, r.past[0].Artifact
	m := readManualOf(t, "rollback.md", "Delete an artifact")
	refuses(t, "app hello runs it")(m.try("starling artifact delete DIGEST --force", "DIGEST", r.past[3].Artifact.String()))
	refuses(t, "need it as a fallback")(m.try("starling artifact delete DIGEST --force", "DIGEST", r.past[2].Artifact.String()))
	refuses(t, "is release 1 of app hello")(m.try("starling artifact delete DIGEST", "DIGEST", old.String()))
	refuses(t, "is not a digest")(m.try("starling artifact delete DIGEST"))
	staying := r.chunks(r.past[1].Artifact)
	own := slices.DeleteFunc(r.chunks(old), func(d starling.Digest) bool { return slices.Contains(staying, d) })
	if len(own) == 0 || len(own) == len(r.chunks(old)) || r.onDisk(own[0]) != 2 {
		t.Fatalf("%d chunks are its own, want some, in both regions", len(own))
	}
	m.run("starling artifact delete DIGEST --force", "DIGEST", old.String())
	r.freed(append(own, old)...)
	if strings.Contains(mustCLI(t, "artifact", "list"), old.String()) || slices.ContainsFunc(staying, func(d starling.Digest) bool { return r.onDisk(d) != 2 }) {
		t.Error("the other region still lists it, or shared chunks are gone")
	}
	refuses(t, "no release 1")(cli(t, "rollback", "hello", "--to", "1"))
}

func (r *roomy) keepQuota() {
	t := r.t
	m := readManualOf(t, "rollback.md", "Quotas")
	const set = "starling app quota set hello --artifacts 2 --logs 1 --history 2"
	shown := m.run(set + " --dry-run")
	t.Log(shown)
	if !strings.Contains(shown, r.past[1].Artifact.String()) || strings.Count(shown, r.past[1].ID) != 2 || strings.Count(shown, r.past[2].ID) != 1 || strings.Contains(shown, r.past[3].ID) {
		t.Error("that is not what the quota deletes")
	}
	refuses(t, "--yes")(cli(t, strings.Fields(set)[1:]...))
	refuses(t, "is negative")(cli(t, "app", "quota", "set", "hello", "--logs=-1"))
	if q, err := r.r2.Quota(t.Context(), "hello"); err != nil || q.Quota != (starling.Quota{}) || r.onDisk(r.past[2].BuildLog) != 1 {
		t.Fatalf("without a yes: %+v, %v", q, err)
	}
	m.run(set + " --yes")
	r.freed(r.past[1].Artifact, r.past[0].BuildLog, r.past[2].BuildLog)
	if ds, err := r.r2.Deployments(t.Context(), starling.DeploymentFilter{App: "hello"}); err != nil || len(ds) != 2 {
		t.Errorf("the other region has %d deployments: %v", len(ds), err)
	}
	_, err := r.r2.BuildLog(t.Context(), r.past[2].ID, 0, false, io.Discard)
	testenv.WantError(t, err, starling.ErrNotFound, "deleted to meet the quota")

	mustCLI(t, "app", "quota", "set", "hello", "--artifact-bytes", "7MB", "--logs", "0", "--history", "0")
	if d := r.deploy(r.r1, "hello", r.commit("v3 again"), starling.PhaseFailed); !strings.Contains(d.Reason, "more than the quota") {
		t.Errorf("a build without room: %s", d.Reason)
	}
	_, err = push(t, r.r1, "hello", filepath.Join(r.repo.dir, "src"))
	testenv.WantError(t, err, nil, "more than the quota")
	mustCLI(t, "app", "quota", "set", "hello", "--artifact-bytes", "1MB")
	_, err = push(t, r.r1, "hello", filepath.Join(r.repo.dir, "src"))
	testenv.WantError(t, err, nil, "nothing was uploaded")
	refuses(t, "quota may have deleted it")(cli(t, "deploy", "hello", "--artifact", r.past[1].Artifact.String()))
	m.run("starling app quota set hello --artifact-bytes 50GB --max-age 2160h")
	if out := m.run("starling app quota show hello"); !strings.Contains(out, "50.0 GB") {
		t.Error(out)
	}
}

// move interrupts a move, and then does without the old home.
func (r *roomy) move() {
	t, old, heir := r.t, r.w.Named("r1-server-1"), r.w.Named("r2-server-1")
	m := readManualOf(t, "operate.md", "Move an app")
	hook, err := r.r1.CreateWebhook(t.Context(), starling.NewWebhook{Name: "push", Kind: "generic", Apps: []string{"hello"}})
	if err != nil {
		t.Fatal(err)
	}
	refuses(t, "use one of r1, r2")(m.try("starling app move hello eu-west"))
	if err := r.r1.MoveApp(t.Context(), "hello", "r2"); err != nil {
		t.Fatal(err)
	}
	r.end(heir.Name)
	r.run(heir)
	r.serves(heir)
	if out := m.run("starling app move hello eu-west", "eu-west", "r2"); !strings.Contains(out, "home r2") {
		t.Error(out)
	}
	if out := m.run("starling app list"); !strings.Contains(out, "r2") || strings.Contains(out, "moving") {
		t.Error(out)
	}
	for _, p := range r.w.WithRole(starling.RoleMachine) { // they follow the new home without a restart
		r.eventually(time.Minute, func() error {
			b, err := os.ReadFile(p.Log)
			if err == nil && !bytes.Contains(b, []byte("the goal's release is already running")) {
				err = fmt.Errorf("%s has not kept what runs", p.Name)
			}
			return err
		})
	}
	r.end(old.Name)
	r.end("r1-cache-1")
	mustCLI(t, "region", "takeover", "r1", "--force")

	var log bytes.Buffer
	if _, err := r.r2.BuildLog(t.Context(), r.past[3].ID, 0, false, &log); err != nil || !strings.Contains(log.String(), "builds v3") {
		t.Errorf("the log in the new home: %q, %v", log.String(), err)
	}
	if q, err := r.r2.Quota(t.Context(), "hello"); err != nil || q.Quota.Artifacts != 2 || q.Used.History != 3 {
		t.Errorf("quota and history in the new home: %+v, %v", q, err)
	}
	if s, err := r.r2.Reseal(t.Context()); err != nil || s.Resealed+len(s.Closed) > 0 {
		t.Errorf("not all is sealed with the new home's key: %+v, %v", s, err)
	}
	mustCLI(t, "rollback", "hello", "--to", "3", "--secrets", "release", "--json")

	body := fmt.Appendf(nil, `{"repository": %q, "ref": "refs/heads/main", "sha": %q}`, r.repo.dir, r.commit("v3 pushed"))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+heir.HTTP+hook.Path, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	req.Header = http.Header{"Webhook-Id": {"1"}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())}, "Webhook-Signature": {webhook.Sign(hook.Secret, "1", now, body)}, "Content-Type": {"application/json"}}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var pushed starling.PushOutcome
	if err := json.NewDecoder(res.Body).Decode(&pushed); err != nil || len(pushed.Deployments) != 1 {
		t.Fatalf("a push to the new home: %s, %+v, %v", res.Status, pushed, err)
	}
	if d := r.wait(r.r2, &starling.Deployment{ID: pushed.Deployments[0].ID}); d.Phase != starling.PhaseSucceeded || d.Home != "r2" || d.Machines.Healthy != 1 {
		t.Errorf("it ends as %s in %s, %+v: %s", d.Phase, d.Home, d.Machines, d.Reason)
	}
}
