package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestImagesAreSplitOnceAllNodesReadThat(t *testing.T) {
	testenv.Slow(t)
	testimage.NeedRuntime(t, "runc")
	t.Parallel()
	old := previousBinary(t)
	c := asProcesses(t, devcluster.Size{Regions: 2, Servers: 1, Together: true, Workers: 1, Machines: 2}, old)
	api, registry := c.apis["r1"], testimage.NewRegistry(t)
	c.apply(api, starling.App{Name: "shop", Source: starling.SourceSpec{Image: registry.Host + "/shop", ImageSecret: "LOGIN"}})
	if _, err := api.SetSecret(t.Context(), "shop", "LOGIN", []byte(testimage.Credentials)); err != nil {
		t.Fatal(err)
	}
	// builds imports new images until one has the wanted form and log, since gossip takes a moment to tell of a new version.
	versions := 0
	builds := func(split bool, logged string) (built *starling.Deployment) {
		t.Helper()
		c.eventually(time.Minute, func() error {
			versions++
			registry.Push(fmt.Sprint(versions), shellImage(t, "", fmt.Sprint(versions)))
			d, err := api.Build(t.Context(), starling.BuildRequest{App: "shop", Image: fmt.Sprint(registry.Host, "/shop:", versions)})
			if err != nil {
				return err
			}
			built = c.wait(api, d)
			var log strings.Builder
			manifest, err := api.Manifest(t.Context(), built.Artifact)
			if err == nil {
				_, err = api.BuildLog(t.Context(), d.ID, 0, false, &log)
			}
			if err != nil || bytes.Contains(manifest, []byte("skeleton")) != split || !strings.Contains(log.String(), logged) {
				return fmt.Errorf("want split %t and %q; %s (%s), error %w, log:\n%s", split, logged, built.Phase, built.Reason, err, &log)
			}
			return nil
		})
		return built
	}
	deploy := func(built *starling.Deployment) *starling.Deployment {
		return c.submit(api, starling.Submission{App: "shop", Artifact: built.Artifact})
	}
	wantLevel := func(level string) {
		t.Helper()
		for _, p := range c.w.WithRole(starling.RoleServer) {
			if in := levelInUse(t, p); in != level {
				t.Fatalf("level %s is in use at %s, want %s", in, p.Name, level)
			}
		}
	}
	stored := builds(false, "")
	c.succeeds(api, deploy(stored), 2)

	server, machine := c.w.Named("r2-server-1"), c.w.Named("r2-machine-1")
	c.exchange("", slices.DeleteFunc(slices.Clone(c.w.Procs), func(p *devcluster.Proc) bool { return p == server || p == machine })...)
	builds(false, "the servers of region r2 run 0.7.0")
	c.exchange("", server)
	c.succeeds(api, deploy(builds(false, "in region r2, version 0.7.0 runs on 1 machine")), 2)
	c.kill(machine)
	builds(false, "machine r2-machine-1 is absent")
	wantLevel("9")

	machine.Bin = ""
	c.again(machine)
	split := builds(true, "")
	wantLevel("10")
	c.succeeds(api, deploy(split), 2)
	c.succeeds(api, deploy(stored), 2)
	if d := c.wait(api, c.submit(api, starling.Submission{App: "shop", Image: stored.Image})); d.Artifact != stored.Artifact {
		t.Errorf("the running image has changed its form, and so restarts: %s %s", d.Phase, d.Reason)
	}

	c.exchange(old, machine)
	builds(false, "version 0.7.0 runs on 1 machine")
	if d := c.wait(api, deploy(split)); d.Phase != starling.PhaseFailed || !strings.Contains(d.Reason, "upgrade this agent: the image needs Starling 0.8.0 or later") {
		t.Errorf("%s: %s", d.Phase, d.Reason)
	}
	runs := func(want starling.Digest, what string) {
		t.Helper()
		c.eventually(time.Minute, func() error {
			n, err := c.apis["r2"].Node(t.Context(), machine.Name)
			if err != nil || n.Running["shop"] != want {
				return fmt.Errorf("%s: %+v, %w", what, n, err)
			}
			return nil
		})
	}
	runs(stored.Artifact, "the machine of 0.7.0 has not kept its release")

	c.kill(machine)
	if d := c.wait(api, deploy(split)); d.Phase != starling.PhaseSucceeded {
		t.Fatalf("%s: %s", d.Phase, d.Reason)
	}
	c.again(machine)
	c.eventually(time.Minute, func() error {
		record, err := os.ReadFile(filepath.Join(filepath.Dir(machine.Config), "data/machine/apps/shop/state.json"))
		if err != nil || !bytes.Contains(record, []byte("upgrade this agent")) {
			return fmt.Errorf("the machine of 0.7.0 has not refused the image: %w", err)
		}
		return nil
	})
	c.exchange("", machine)
	runs(split.Artifact, "the upgraded machine has not tried the image again")
}
