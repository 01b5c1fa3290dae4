package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// cluster is a world whose processes all live in this one.
type cluster struct {
	t     *testing.T
	w     *devcluster.World
	apis  map[string]*client.Client // of each region's first server
	nodes *inprocess.Cluster
}

// inProcess runs a world within the test, on real sockets, and waits until it is ready.
func inProcess(t *testing.T, size devcluster.Size) *cluster {
	t.Helper()
	c := planInProcess(t, size)
	for _, p := range c.w.Procs {
		c.run(p)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience(t, time.Minute))
	defer cancel()
	var err error
	if c.apis, err = c.w.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return c
}

// planInProcess writes the files of such a world, and runs nothing yet.
func planInProcess(t *testing.T, size devcluster.Size) *cluster {
	t.Helper()
	testenv.Integration(t)
	size.AppPorts = true
	nodes := inprocess.New(t, size)
	return &cluster{t: t, w: nodes.World, nodes: nodes}
}

func (c *cluster) client(p *devcluster.Proc) *client.Client {
	c.t.Helper()
	api, err := client.New(client.Config{Addr: "http://" + p.HTTP})
	if err != nil {
		c.t.Fatal(err)
	}
	return api
}

// repo is a git repository whose build copies files to out/.
type repo struct {
	t   *testing.T
	dir string
}

func newRepo(t *testing.T) *repo {
	t.Helper()
	r := &repo{t: t, dir: t.TempDir()}
	r.git("init", "--quiet", "--initial-branch=main")
	return r
}

func (r *repo) git(args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", append([]string{"-C", r.dir, "-c", "user.name=T", "-c", "user.email=t@starling.example"}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// commit writes files and returns the commit's SHA.
func (r *repo) commit(files map[string]string) string {
	r.t.Helper()
	for name, content := range files {
		p := filepath.Join(r.dir, name)
		if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
			r.t.Fatal(err)
		}
		if err := os.WriteFile(p, []byte(content), 0o755); err != nil {
			r.t.Fatal(err)
		}
	}
	r.git("add", "--all")
	r.git("commit", "--quiet", "--message", "change")
	return r.git("rev-parse", "HEAD")
}

// app returns a spec that copies src/ to the release, runs its serve script on web
// machines and asks its check script for health.
func (r *repo) app(name string, change func(*starling.App)) starling.App {
	a := starling.App{
		Name: name, Source: starling.SourceSpec{Git: r.dir},
		Build: &starling.BuildSpec{Command: []string{"sh", "-c", "cp -R src out"}, Output: "out"},
		Deploy: starling.DeploySpec{
			Targets: "role == web", Run: []string{"./serve"}, Deadline: starling.Duration(2 * time.Minute),
			Health: &starling.Health{
				Exec: []string{"./check"}, Interval: starling.Duration(50 * time.Millisecond),
				HealthyAfter: starling.Duration(200 * time.Millisecond), Timeout: starling.Duration(20 * time.Second), Deadline: starling.Duration(time.Minute),
			},
			Strategy: starling.Strategy{AutoRevert: true},
		},
	}
	if change != nil {
		change(&a)
	}
	a.SetDefaults()
	return a
}

// failsSoon is for releases whose check is meant to fail.
func failsSoon(a *starling.App) { a.Deploy.Health.Deadline = starling.Duration(5 * time.Second) }

// release is the source of a version: its check passes unless it is broken.
func release(version string, healthy bool) map[string]string {
	check := "#!/bin/sh\nexit 0\n"
	if !healthy {
		check = "#!/bin/sh\necho \"this one is broken\" >&2\nexit 1\n"
	}
	return map[string]string{
		"src/serve":   "#!/bin/sh\nexec sleep 100000\n",
		"src/check":   check,
		"src/version": version + "\n",
	}
}

func (c *cluster) apply(api *client.Client, app starling.App) {
	c.t.Helper()
	if _, err := api.ApplyApp(c.t.Context(), app, nil); err != nil {
		c.t.Fatalf("apply: %v", err)
	}
}

// wait follows a deployment to its end.
func (c *cluster) wait(api *client.Client, d *starling.Deployment) *starling.Deployment {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience(c.t, 2*time.Minute))
	defer cancel()
	end, err := api.Wait(ctx, d.ID, 50*time.Millisecond, nil)
	if err != nil {
		c.t.Fatalf("wait for %s: %v", d.ID, err)
	}
	return end
}

// deploy submits a commit and expects an end.
func (c *cluster) deploy(api *client.Client, app, sha string, want starling.Phase) *starling.Deployment {
	c.t.Helper()
	d, err := api.Submit(c.t.Context(), starling.Submission{App: app, SHA: sha})
	if err != nil {
		c.t.Fatalf("submit: %v", err)
	}
	d = c.wait(api, d)
	if d.Phase != want {
		c.t.Fatalf("%s ended as %s, want %s: %s", d.ID, d.Phase, want, d.Reason)
	}
	return d
}

// current reads the version that a machine's current release holds; "" if none.
func current(p *devcluster.Proc, app string) string {
	b, err := os.ReadFile(filepath.Join(filepath.Dir(p.Config), "data", "machine", "apps", app, "current", "version"))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// everywhere expects every machine to hold a version as its current one, soon.
func (c *cluster) everywhere(app, version string) {
	c.t.Helper()
	c.eventually(20*time.Second, func() error {
		for _, m := range c.w.WithRole(starling.RoleMachine) {
			if got := current(m, app); got != version {
				return fmt.Errorf("%s has %q, want %q", m.Name, got, version)
			}
		}
		return nil
	})
}

func (c *cluster) eventually(within time.Duration, f func() error) {
	c.t.Helper()
	testenv.Eventually(c.t, within, f)
}

func (c *cluster) run(p *devcluster.Proc)     { c.nodes.Run(p) }
func (c *cluster) end(name string)            { c.nodes.End(name) }
func (c *cluster) endApps(p *devcluster.Proc) { inprocess.EndApps(c.t, p) }
