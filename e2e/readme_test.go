package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Who pastes the README's commands into a shell has an app deployed, updated and rolled back. Only the build is made short.
func TestReadme(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, ok := strings.Cut(string(page), "\nThe second deploys an app, updates it and rolls it back:\n\n")
	if !ok {
		t.Fatal("the README has no such commands any more")
	}
	commands, _, _ := strings.Cut(text, "\n\n")
	clone, home := t.TempDir(), t.TempDir()
	if err := os.CopyFS(filepath.Join(clone, "examples"), os.DirFS("../examples")); err != nil {
		t.Fatal(err)
	}
	hello := filepath.Join(clone, "examples", "hello")
	build := exec.Command("go", "build", "-o", filepath.Join(hello, "built"), ".")
	build.Dir = hello
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.WriteFile(filepath.Join(hello, "build.sh"), []byte("#!/bin/sh\nmkdir -p out && cp built out/hello && cp VERSION out/\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(clone, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, filepath.Join(clone, "bin", "starling")); err != nil {
		t.Fatal(err)
	}
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 2, AppPorts: true})
	shell := exec.CommandContext(t.Context(), "bash", "-euxc", commands)
	shell.Dir = clone
	shell.Env = append(os.Environ(), "HOME="+home, "STARLING_ADDR=http://"+c.w.WithRole(starling.RoleServer)[0].HTTP)
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	ds, err := c.apis["r1"].Deployments(t.Context(), starling.DeploymentFilter{App: "hello", Limit: 10})
	if err != nil || len(ds) != 3 {
		t.Fatalf("%d deployments: %v", len(ds), err)
	}
	if last, first := ds[0], ds[2]; last.RollbackOf == "" || last.Phase != starling.PhaseSucceeded || last.Artifact != first.Artifact || ds[1].Artifact == first.Artifact {
		t.Errorf("the last is %+v", last)
	}
}
