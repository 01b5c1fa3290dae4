package imageapps

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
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

// cluster is a `starling dev` with one machine.
type cluster struct{ dir, address string }

func startCluster(t *testing.T) *cluster {
	dir, err := os.MkdirTemp("", "starling-imageapps-")
	must(t, err)
	must(t, os.Chmod(dir, 0o755))
	log, err := os.Create(filepath.Join(dir, "dev.log"))
	must(t, err)
	defer log.Close()
	c := &cluster{dir: filepath.Join(dir, "dev")}
	dev := exec.Command(*binary, "dev", "--empty", "--regions=1", "--servers=1", "--machines=1", "--dir", c.dir)
	dev.Stdout, dev.Stderr, dev.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT}
	must(t, dev.Start())
	t.Cleanup(func() {
		must(t, dev.Process.Signal(os.Interrupt))
		if err := dev.Wait(); err != nil || t.Failed() {
			t.Fatalf("starling dev: %s; its logs are in %s", dev.ProcessState, dir)
		}
		must(t, os.RemoveAll(dir))
	})
	addressRE := regexp.MustCompile(`export STARLING_ADDR=(\S+)\s`)
	testenv.Eventually(t, stepTimeout, func() error {
		text, err := os.ReadFile(log.Name())
		must(t, err)
		match := addressRE.FindSubmatch(text)
		if match == nil {
			return fmt.Errorf("starling dev is not ready: %s", text)
		}
		c.address = string(match[1])
		return nil
	})
	return c
}

func (c *cluster) starling(t *testing.T, args ...string) string {
	t.Helper()
	return output(t, command(t, *binary, append(args, "--addr", c.address)...))
}

// create applies an app under a name, deploys an artifact, and returns the public port.
func (c *cluster) create(t *testing.T, a app, name, artifact string) int {
	port := testenv.FreePort(t)
	c.starling(t, "app", "apply", testenv.WriteFile(t, "starling.hcl", a.appFile(name, port)))
	if a.secret != "" {
		set := command(t, *binary, "secret", "set", name, a.secret, "--addr", c.address)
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
		if err == nil && stat.Comm == strings.Fields(a.command)[0] && sees(c.dir+"/r1-machine-1/data/machine/apps/"+a.name) && !sees(c.dir+".log") {
			parents[p.PID] = stat.PPID
		}
	}
	return parents
}
