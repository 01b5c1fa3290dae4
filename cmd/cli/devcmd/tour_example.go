//go:build linux

package devcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/cmd/cli/workdir"
)

// The app that the tour deploys outside Starling's repository. It behaves like examples/hello, but needs no toolchain.
const (
	tourBuildScript = `set -eu
mkdir out
cp -R data out/data
cp VERSION out/index.html
grep -q broken VERSION || echo ok >out/healthz
`
	tourAppFile = `app "hello" {
  source { git = "https://git.example/hello.git" }
  build {
    command = ["sh", "build.sh"]
    output  = "out"
  }
  deploy {
    targets        = "role == web"
    run            = [%s, "dev", "serve"]
    switch         = "proxy"
    listen_address = "127.0.0.1"
    health {
      http          = "http://127.0.0.1:$PORT/healthz"
      interval      = "200ms"
      healthy_after = "1s"
      deadline      = "10s"
    }
  }
}
`
)

// writeTourExample creates dir with an app that program serves.
func writeTourExample(dir, program string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	for name, text := range map[string]string{"build.sh": tourBuildScript, workdir.AppFileName: fmt.Sprintf(tourAppFile, hclString(program))} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
