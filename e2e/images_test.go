package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// processCluster starts a region of real processes, with one worker.
func processCluster(t *testing.T, machines int) (*company, *client.Client) {
	t.Helper()
	w, err := devcluster.New(testenv.Starling(t), t.TempDir(), devcluster.Size{Regions: 1, Servers: 1, Together: true, Workers: 1, Machines: machines, AppPorts: true})
	if err != nil {
		t.Fatal(err)
	}
	c := &company{cluster: &cluster{t: t, w: w}, near: w.Procs[0]}
	t.Cleanup(func() { c.ok(w.Close()) })
	c.ok(w.Start())
	c.apis, err = w.Ready(t.Context())
	c.ok(err)
	c.use(c.near)
	return c, c.apis["r1"]
}

func shellImage(t *testing.T, arch, version string) testimage.Image {
	t.Helper()
	return testimage.Image{
		Arch: arch, Config: v1.ImageConfig{Cmd: []string{"sleep", "100000"}, WorkingDir: "/app", Env: []string{"PATH=/bin", "FROM_IMAGE=yes"}},
		Layers: [][]byte{
			testimage.Programs(t, map[string]string{"sh": "sh", "cat": "cat", "sleep": "sleep", "mkdir": "mkdir"}),
			testimage.Files(map[string][]byte{"app/version": []byte(version)}),
		},
	}
}

func otherArch() string { return map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH] }

func needSandbox(t *testing.T) {
	t.Helper()
	if err := exec.CommandContext(t.Context(), "bwrap", "--unshare-user", "--ro-bind", "/", "/", "true").Run(); err != nil {
		t.Skipf("needs bubblewrap: %v", err)
	}
}

func TestManualContainerImages(t *testing.T) {
	testenv.Slow(t)
	testimage.NeedRuntime(t, "runc")
	needSandbox(t)
	t.Parallel()
	c, api := processCluster(t, 2)
	registry := testimage.NewRegistry(t)
	first := shellImage(t, "", "v1")
	pinned := registry.Push("1.4", first)
	registry.Push("1.5", shellImage(t, otherArch(), "foreign"), shellImage(t, "", "v2"))
	wantVersion := func(want string) {
		t.Helper()
		if got := mustCLI(t, "run", "shop", "--", "cat", "version"); got != want {
			t.Fatalf("the app runs %q, want %s", got, want)
		}
	}
	example := blockOf(t, "containers.md", "Deploy an image", "hcl")
	appFile := func(deploy string) string {
		return testenv.WriteFile(t, "starling.hcl", strings.NewReplacer("registry.example", registry.Host, "deploy {", "deploy {\n"+deploy,
			`http = "http://127.0.0.1:$PORT/healthz"`, "exec = [\"cat\", \"version\"]\nhealthy_after = \"100ms\"\ninterval = \"500ms\"\ntimeout = \"30s\"").Replace(example))
	}
	m := readManualOf(t, "containers.md", "Deploy an image")
	m.run("starling app apply starling.hcl", "starling.hcl", appFile(""))
	const deploy = "starling deploy shop --image registry.example/shop:1.4"
	fails := func(want string, with ...string) {
		t.Helper()
		if out, errs, code := m.try(deploy, append(with, "registry.example", registry.Host)...); code == 0 || !strings.Contains(out+errs, want) {
			t.Errorf("exit %d, want %q:\n%s%s", code, want, out, errs)
		}
	}
	fails("REGISTRY_LOGIN")
	m.run("starling secret set shop REGISTRY_LOGIN", "REGISTRY_LOGIN", "REGISTRY_LOGIN --file "+testenv.WriteFile(t, "login", testimage.Credentials))
	m.run(deploy, "registry.example", registry.Host)
	wantVersion("v1")
	all, err := api.Deployments(t.Context(), starling.DeploymentFilter{App: "shop"})
	if c.ok(err); all[0].ImageDigest.String() != pinned.String() {
		t.Errorf("recorded %s, want %s", all[0].ImageDigest, pinned)
	}
	if out := mustCLI(t, "status", "shop") + mustCLI(t, "plan", "shop", "--artifact", all[0].Artifact.String()); !strings.Contains(out, "image "+registry.Host+"/shop:1.4") ||
		!strings.Contains(out, "runs as: the container's user") {
		t.Errorf("status and plan:\n%s", out)
	}
	fails("has no tag 9", "1.4", "9")
	fails("accepts images from", "/shop", "/other")

	// An index, and a hook that a worker runs inside the image.
	mustCLI(t, "app", "apply", appFile(`architectures = ["amd64", "arm64"]
		hooks {
		  deployment {
		    pre = ["sh", "-c", "test $(cat version)$FROM_IMAGE = v2yes"]
		  }
		}`))
	fails("not " + otherArch())
	m.run(deploy, "registry.example", registry.Host, "1.4", "1.5")
	wantVersion("v2")
	latest, err := api.Deployments(t.Context(), starling.DeploymentFilter{App: "shop"})
	c.ok(err)
	if out := mustCLI(t, "history", "shop", "--diff", all[0].ID, latest[0].ID); !strings.Contains(out, "/shop:1.4) → ") || !strings.Contains(out, "/shop:1.5)") {
		t.Errorf("diff:\n%s", out)
	}
	if n := registry.Downloads(first.Layers[0]); n > 2 {
		t.Errorf("the base layer was pulled %d times", n)
	}
	mustCLI(t, "rollback", "shop")
	wantVersion("v1")
	if out := mustCLI(t, "status", "shop"); !strings.Contains(out, "image "+registry.Host+"/shop:1.4") {
		t.Errorf("status after the rollback:\n%s", out)
	}
	if out := mustCLI(t, "app", "releases", "shop"); !regexp.MustCompile(`(?s)\* [^\n]*/shop:1\.4.*/shop:1\.5.*/shop:1\.4`).MatchString(out) {
		t.Errorf("releases:\n%s", out)
	}
	if out := mustCLI(t, "history", "shop"); !strings.Contains(out, "image "+registry.Host+"/shop:1.5") || !strings.Contains(out, ", image "+registry.Host+"/shop:1.4") {
		t.Errorf("history:\n%s", out)
	}

	mustCLI(t, "app", "apply", appFile(""))
	m = readManualOf(t, "containers.md", "Without a registry")
	saved := testenv.WriteFile(t, "shop.tar", string(shellImage(t, "", "saved").DockerSave()))
	m.run("starling deploy shop --artifact DIGEST", "DIGEST", strings.TrimSpace(m.run("starling artifact push shop.tar --quiet", "shop.tar", saved)))
	wantVersion("saved")

	// A build that leaves an OCI layout.
	r, files := newRepo(t), map[string]string{}
	for name, content := range testimage.Layout(shellImage(t, "", "built")) {
		files["src/"+name] = string(content)
	}
	c.apply(api, r.app("shop", func(a *starling.App) {
		a.Deploy.Container, a.Deploy.Run, a.Deploy.Health = &starling.Container{}, nil, nil
	}))
	c.deploy(api, "shop", r.commit(files), starling.PhaseSucceeded)
	wantVersion("built")
}

func TestBuildInAnImageForEachArchitecture(t *testing.T) {
	testenv.Slow(t)
	needSandbox(t)
	t.Parallel()
	c, api := processCluster(t, 1)
	registry, r := testimage.NewRegistry(t), newRepo(t)
	sha, machine := r.commit(map[string]string{"README": "hello"}), c.w.WithRole(starling.RoleMachine)[0]
	for _, version := range []string{"v1", "v2"} {
		pinned := registry.Push("tools", shellImage(t, "", version))
		c.apply(api, r.app("tool", func(a *starling.App) {
			a.Build.Image, a.Build.ImageSecret = registry.Host+"/tools@"+pinned.String(), "LOGIN"
			a.Build.Command = []string{"sh", "-c", "test ! -e /usr/bin/git && mkdir out && echo $(cat README /app/version) $FROM_IMAGE $STARLING_ARCH > out/version"}
			a.Deploy = starling.DeploySpec{Targets: starling.TagArch + " == " + runtime.GOARCH, Architectures: starling.Architectures}
		}))
		_, err := api.SetSecret(t.Context(), "tool", "LOGIN", []byte(testimage.Credentials))
		c.ok(err)
		d := c.deploy(api, "tool", sha, starling.PhaseSucceeded)
		if got, want := current(machine, "tool"), fmt.Sprintf("hello%s yes %s", version, runtime.GOARCH); got != want {
			t.Errorf("the machine has %q, want %q", got, want)
		}
		dir := t.TempDir()
		mustCLI(t, "artifact", "provenance", d.Artifact.String(), "--dir", dir)
		if statement := textOf(t, dir+"/statement.json"); !strings.Contains(statement, `"sha256":"`+pinned.Encoded()) {
			t.Errorf("the provenance lacks the image: %s", statement)
		}
	}
	dir := t.TempDir()
	for _, arch := range starling.Architectures {
		c.ok(cmp.Or(os.Mkdir(filepath.Join(dir, arch), 0o755), os.WriteFile(filepath.Join(dir, arch, "version"), []byte(arch), 0o644)))
	}
	mustCLI(t, "deploy", "tool", "--artifact", strings.TrimSpace(mustCLI(t, "artifact", "push", dir, "--arch", "amd64,arm64", "--quiet")))
	if got := current(machine, "tool"); got != runtime.GOARCH {
		t.Errorf("the machine has %q", got)
	}
}

// Goals reach other regions with a guard against older servers, which must not reach the machines twice.
func TestImagesRunInOtherRegions(t *testing.T) {
	testenv.Slow(t)
	testimage.NeedRuntime(t, "runc")
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 2, Servers: 1, Together: true, Workers: 1, Machines: 2})
	api, registry := c.apis["r1"], testimage.NewRegistry(t)
	registry.Push("1.4", shellImage(t, "", "v1"))
	c.apply(api, starling.App{Name: "shop", Source: starling.SourceSpec{Image: registry.Host + "/shop", ImageSecret: "LOGIN"}})
	mustCLI(t, "secret", "set", "shop", "LOGIN", "--addr=http://"+c.w.Named("r1-server-1").HTTP, "--file", testenv.WriteFile(t, "login", testimage.Credentials))
	built, err := api.Build(t.Context(), starling.BuildRequest{App: "shop", Image: registry.Host + "/shop:1.4", Stage: true})
	if err != nil {
		t.Fatal(err)
	}
	if built = c.wait(api, built); built.Phase != starling.PhaseSucceeded || built.Machines.Staged != 2 {
		t.Errorf("staging ended as %s (%s): %+v", built.Phase, built.Reason, built.Machines)
	}
	c.succeeds(api, c.submit(api, starling.Submission{App: "shop", Image: registry.Host + "/shop:1.4"}), 2)
}
