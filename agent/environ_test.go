package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEnvironmentHasWhatProgramsLookFor(t *testing.T) {
	n, g, dir := machineNode("m1"), goal(1, starling.DigestOf(nil)), appDir(t.TempDir())
	home := t.TempDir()
	t.Setenv("PATH", "/agent/bin")
	t.Setenv("HOME", home)
	env, err := environmentOf(nil, &n, &g, dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	if env["PATH"] != "/agent/bin" || env["HOME"] != home || env["STARLING_DATA_DIR"] != dir.join("data") {
		t.Errorf("%v", env)
	}
	t.Setenv("PATH", "")
	t.Setenv("HOME", "/nonexistent")
	if env, err = environmentOf(nil, &n, &g, dir, nil); err != nil {
		t.Fatal(err)
	}
	if env["PATH"] != proc.UsualPath || env["HOME"] != dir.join("data") {
		t.Errorf("%v", env)
	}
	if env, err = environmentOf(map[string]string{"PATH": "/machine/bin", "HOME": "/machine"}, &n, &g, dir, nil); err != nil {
		t.Fatal(err)
	}
	if env["PATH"] != "/machine/bin" || env["HOME"] != "/machine" {
		t.Errorf("%v", env)
	}
}

// The run command, hooks and checks find programs where the machine's own PATH says.
func TestProgramsAreFoundByTheReleasesPath(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "greet"), []byte("#!/bin/sh\necho \"$0 $1\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	var out applog.Tail
	err := proc.RunToEnd(t.Context(), "hook", proc.Command{Argv: []string{"greet", "you"}, Dir: "/", Env: []string{"PATH=/nowhere:" + dir}}, &out)
	if err != nil || !strings.HasSuffix(out.Excerpt().Text, "/greet you") {
		t.Errorf("%q, %v", out.Excerpt().Text, err)
	}
}

// What an app writes to its folder is there after an update, a rollback and the removal of the release.
func TestDataOutlivesReleases(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	write := func(g *starling.Goal) {
		running(t)(g)
		g.Deploy.Keep = 1
		g.Deploy.Hooks.Pre = []string{"sh", "-c", `echo "$STARLING_GENERATION" >>"$STARLING_DATA_DIR/seen"`}
	}
	for i, d := range []starling.Digest{v1, v2, v1} {
		r.leader.setGoal(goal(uint64(i+1), d, write))
		m.await(uint64(i+1), "healthy")
	}
	if got := strings.Fields(testapp.ReadFileOr(m.app("data", "seen"), "")); !slices.Equal(got, []string{"1.1", "1.2", "1.3"}) {
		t.Errorf("the data folder holds %q", got)
	}
	if st, err := os.Stat(m.app("data")); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", st, err)
	}
}

func TestEnvironment(t *testing.T) {
	n := machineNode("m1")
	n.Tags = map[string]string{"role": "web", "data-centre.1": "x"}
	g := goal(3, starling.DigestOf([]byte("a")))
	env, err := environmentOf(map[string]string{"PORT": "80", "STARLING_APP": "spoofed"}, &n, &g, "/data/apps/hello", nil)
	if err != nil {
		t.Fatal(err)
	}
	for k, want := range map[string]string{"PORT": "80", "STARLING_APP": "hello", "STARLING_TAG_ROLE": "web", "STARLING_TAG_DATA_CENTRE_1": "x",
		"STARLING_GENERATION": "1.3", "STARLING_APP_DIR": "/data/apps/hello"} {
		if env[k] != want {
			t.Errorf("%s is %q", k, env[k])
		}
	}
	if got, err := env.Expand("$PORT-${STARLING_APP}-$"); got != "80-hello-$" || err != nil {
		t.Errorf("expanded to %q, %v", got, err)
	}
}
