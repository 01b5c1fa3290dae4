//go:build linux

package imagediff

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const appFile = `app %q {
  deploy {
    container {
      data_dir = "/out"
      no_init  = %t
      %s
    }
    health {
      exec     = ["/probe", "/out/check"]
      interval = "200ms"
      timeout  = "1m"
    }
    hooks {
      pre = ["/probe", "/out/machine-hook"]
      deployment { pre = ["/probe"] }
    }
  }
}
`

// cluster is a running `starling dev` with one machine.
type cluster struct{ dir, address string }

func startCluster(t *testing.T) *cluster {
	dir, err := os.MkdirTemp("/tmp", "imagediff-") // containers see this path
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	c := &cluster{dir: filepath.Join(dir, "dev")}
	dev := exec.CommandContext(t.Context(), *binary, append(strings.Fields("dev --regions 1 --servers 1 --caches 1 --workers 1 --machines 1 --dir"), c.dir)...)
	dev.Stdout, dev.Stderr, dev.WaitDelay, dev.SysProcAttr = log, log, patience, &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT}
	dev.ExtraFiles = []*os.File{20: log} // no probe may inherit it
	dev.Cancel = func() error { return dev.Process.Signal(os.Interrupt) }
	must(t, errors.Join(dev.Start(), log.Close()))
	t.Cleanup(func() {
		if err := dev.Wait(); !errors.Is(err, t.Context().Err()) {
			t.Error("starling dev:", err)
		}
	})
	testenv.Eventually(t, patience, func() error {
		text, err := os.ReadFile(log.Name())
		if found := regexp.MustCompile(`export (STARLING_ADDR=\S+)\s`).FindSubmatch(text); found != nil {
			c.address = string(found[1])
			return nil
		}
		return errors.Join(err, fmt.Errorf("starling dev is not ready: %s", text))
	})
	return c
}

// probe deploys a sample as a new app, and returns what the probe sees in each place.
func (c *cluster) probe(t *testing.T, app string, s sample) (_ map[string]view, err error) {
	cli := func(args ...string) (out string) {
		if err == nil {
			out, err = output(t, []string{c.address}, *binary, args...)
		}
		return strings.TrimSpace(out)
	}
	settings := ""
	if s.shmMB != 0 {
		settings += fmt.Sprintln("shm_mb =", s.shmMB)
	}
	if s.private {
		settings += "port = 8080"
	}
	cli("app", "apply", testenv.WriteFile(t, "app.hcl", fmt.Sprintf(appFile, app, s.noInit, settings)))
	artifact := cli("artifact", "push", testenv.WriteFile(t, "image.tar", string(s.image.DockerSave())), "--quiet")
	deployment := regexp.MustCompile(`d-\w{12}`).FindString(cli("deploy", app, "--artifact", artifact))
	views := map[string]view{workerHook: parseView(cli("logs", deployment)), run: parseView(cli("run", app, "--", "/probe"))}
	if err != nil {
		return nil, err
	}
	data := filepath.Join(c.dir, "r1-machine-1/data/machine/apps", app, "data")
	readView(t, filepath.Join(data, release))  // it now waits for its signal
	if s.image.Config.StopSignal == "SIGURG" { // see probe.c
		must(t, os.WriteFile(filepath.Join(data, release+".urgent"), nil, 0o644))
	}
	cli("app", "stop", app)
	for _, place := range []string{release, check, machineHook} {
		views[place] = readView(t, filepath.Join(data, place))
	}
	return views, err
}
