package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The agent files of the previous release load, its app files apply, and its hello example deploys.
func TestReleasedExamples(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	api, addr := c.apis["r1"], "--addr=http://"+c.w.WithRole(starling.RoleServer)[0].HTTP
	source := released.Previous(t).Source(t)
	for _, file := range released.Files(t, source, "packaging/*.hcl") {
		cfg, err := node.Load([]string{file})
		if err == nil {
			cfg.Name = "host"
			err = cfg.Finish()
		}
		if err != nil {
			t.Errorf("%s: %v", file, err)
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
		t.Error("hello does not answer at the machine's port")
	}
}
