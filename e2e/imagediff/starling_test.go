//go:build linux

package imagediff

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

const appFile = `app %q {
  source {
    image        = %q
    image_secret = "LOGIN"
  }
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

type cluster struct{ testenv.Dev }

// probe deploys a sample as a new app, and returns what the probe sees in each place. The layers of an imported image
// are split, and those of a pushed one are tar files.
func (c *cluster) probe(t *testing.T, app string, s sample, pushed bool) (_ map[string]view, err error) {
	cli := func(args ...string) (out string) {
		if err == nil {
			out, err = output(t, []string{"STARLING_ADDR=" + c.Address}, *binary, args...)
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
	registry := testimage.NewRegistry(t)
	cli("app", "apply", testenv.WriteFile(t, "app.hcl", fmt.Sprintf(appFile, app, registry.Host+"/"+app, s.noInit, settings)))
	cli("secret", "set", app, "LOGIN", "--file", testenv.WriteFile(t, "login", testimage.Credentials))
	from := []string{"--image", registry.Host + "/" + app + ":1"}
	if pushed {
		from = []string{"--artifact", cli("artifact", "push", testenv.WriteFile(t, "image.tar", string(s.image.DockerSave())), "--quiet")}
	} else {
		registry.Push("1", s.image)
	}
	deployment := regexp.MustCompile(`d-\w{12}`).FindString(cli(append([]string{"deploy", app}, from...)...))
	views := map[string]view{workerHook: parseView(cli("logs", deployment)), run: parseView(cli("run", app, "--", "/probe"))}
	if err != nil {
		return nil, err
	}
	if _, tarFiles := os.Stat(filepath.Join(c.Dir, "r1-machine-1/data/machine/apps", app, "current/layers/000/skeleton")); pushed != (tarFiles != nil) {
		t.Errorf("pushed: %t; the skeleton: %v", pushed, tarFiles)
	}
	data := filepath.Join(c.Dir, "r1-machine-1/data/machine/apps", app, "data")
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
