package imageapps

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const stepTimeout = 4 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(t *testing.T, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, program, args...)
}

func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

type cluster struct{ testenv.Dev }

func (c *cluster) starling(t *testing.T, args ...string) string {
	t.Helper()
	return output(t, command(t, *binary, append(args, "--addr", c.Address)...))
}

// create applies an app under a name, deploys an artifact, and returns the public port.
func (c *cluster) create(t *testing.T, a app, name, artifact string) int {
	port := testenv.FreePort(t)
	c.starling(t, "app", "apply", testenv.WriteFile(t, "starling.hcl", a.appFile(name, port)))
	if a.secret != "" {
		set := command(t, *binary, "secret", "set", name, a.secret, "--addr", c.Address)
		set.Stdin = strings.NewReader(password)
		output(t, set)
	}
	c.starling(t, "deploy", name, "--artifact", artifact)
	return port
}

// servers returns the parent of each process that runs the app's server in one of this cluster's containers.
// Servers overwrite their environment, so a container is recognized by the path of its data directory.
func (c *cluster) servers(t *testing.T, a app) map[int]int {
	processes, err := procfs.AllProcs()
	must(t, err)
	parents := map[int]int{}
	for _, p := range processes {
		sees := func(name string) bool {
			_, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", p.PID, name))
			return err == nil
		}
		stat, err := p.Stat() // it fails if the process has exited
		if err == nil && stat.Comm == strings.Fields(a.command)[0] && sees(c.Dir+"/r1-machine-1/data/machine/apps/"+a.name) && !sees(c.Dir+".log") {
			parents[p.PID] = stat.PPID
		}
	}
	return parents
}
