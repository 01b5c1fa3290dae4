package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The agent files of each release load, its app files apply, and its hello example deploys.
func TestReleasedExamples(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	api, addr := c.apis["r1"], "--addr=http://"+c.w.WithRole(starling.RoleServer)[0].HTTP
	for _, r := range released.All(t) {
		source := r.Source(t)
		for _, file := range released.Files(t, source, "packaging/*.hcl") {
			cfg, err := node.Load([]string{file})
			if err == nil {
				cfg.Name = "host"
				err = cfg.Finish()
			}
			if err != nil {
				t.Errorf("%s of %s: %v", file, r.Commit, err)
			}
		}
		for _, file := range released.Files(t, source, "examples/*/*.hcl", "examples/hello/starling.hcl") { // hello last: another file has the same app
			apply := []string{"app", "apply", file, addr}
			if strings.Contains(textOf(t, file), "https://***@") { // its guide passes the token
				apply = append(apply, "--git-credentials", testenv.WriteFile(t, "token", "deploy:token"))
			}
			mustCLI(t, apply...)
		}
		dir := filepath.Join(source, "examples", "hello")
		released.Run(t, dir, "go", "build", "-o", "out/hello", ".")
		record, err := push(t, api, "hello", filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		c.succeeds(api, c.submit(api, starling.Submission{App: "hello", Artifact: record.Digest}), 1)
		if !saysHello(t.Context(), c.w.WithRole(starling.RoleMachine)[0]) {
			t.Errorf("hello of %s does not answer at the machine's port", r.Commit)
		}
	}
}

// After an upgrade, arguments, files written by hooks and drains mean what they meant in the release that stored them.
func TestUpgradeKeepsBehaviour(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	released.Sample(t, released.All(t), func(t *testing.T, r released.Release) {
		c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 2}, r.Binary(t))
		api, machines, first := c.apis["r1"], c.w.WithRole(starling.RoleMachine), r == released.All(t)[0]
		active, drained, addr := machines[0], machines[1], "--addr=http://"+c.w.WithRole(starling.RoleServer)[0].HTTP
		file := testenv.WriteFile(t, "app.hcl", `app "kept" {
			deploy {
				run = ["/bin/sh", "-c", "while :; do echo $(cat conf) $0 $1 >seen.new; mv seen.new seen; sleep 0.2; done", "pa$$word", "$STARLING_APP"]
				hooks { pre = ["/bin/sed", "-i", "s/HOST/db7/", "conf"] }
			}
		}`)
		deploy := func(version string, healthy int) {
			t.Helper()
			if _, errs, code := cli(t, "app", "apply", file, addr); code != 0 || !strings.Contains(errs, "$$ in run") {
				t.Fatalf("apply: exit %d, want a warning: %s", code, errs)
			}
			record, err := push(t, api, "kept", filepath.Dir(testenv.WriteFile(t, "conf", version+" HOST\n")))
			if err != nil {
				t.Fatal(err)
			}
			c.succeeds(api, c.submit(api, starling.Submission{App: "kept", Artifact: record.Digest}), healthy)
		}
		runs := func(p *devcluster.Proc, version string) { // "": nothing
			t.Helper()
			current := filepath.Join(filepath.Dir(p.Config), "data", "machine", "apps", "kept", "current")
			want := version + " db7 pa$word kept\n"
			if first {
				want = version + " db7 pa$$word $STARLING_APP\n"
			}
			if err := os.RemoveAll(filepath.Join(current, "seen")); err != nil {
				t.Fatal(err)
			}
			c.eventually(time.Minute, func() error {
				if _, err := os.Lstat(current); version == "" && os.IsNotExist(err) {
					return nil
				}
				if got, _ := os.ReadFile(filepath.Join(current, "seen")); string(got) != want { // missing until the app writes it
					return fmt.Errorf("%s sees %q, want %q", p.Name, got, want)
				}
				return nil
			})
		}
		deploy("v1", 2)
		mustCLI(t, "node", "drain", drained.Name, addr)
		c.exchange("", c.w.WithRole(starling.RoleServer)...)
		c.exchange("", machines...)
		runs(active, "v1")
		deploy("v2", 1)
		runs(active, "v2")
		if first {
			runs(drained, "v1")
			mustCLI(t, "node", "drain", drained.Name, addr)
		}
		runs(drained, "")

		mustCLI(t, "node", "cordon", active.Name, addr)
		mustCLI(t, "node", "undrain", drained.Name, addr)
		deploy("v3", 1)
		runs(active, "v2")
		mustCLI(t, "node", "cordon", active.Name, "--off", addr)
		runs(active, "v3")
	})
}
