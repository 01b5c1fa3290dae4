package agent

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOneCrashDuringATrialIsToleratedOnlyWithAuto(t *testing.T) {
	t.Parallel()
	for name, method := range map[string]func(*starling.Goal){"proxy": proxied, "stop first": withoutOverlap} {
		t.Run(name, func(t *testing.T) {
			_, m := sharing(t)
			m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, method)
			for _, c := range []struct {
				version, mode, maxFailed, starts string
				want                             starling.MachineState
			}{
				{"v2", "ok", "0%", "x", starling.MachineFailed},
				{"v3", "crash", "auto", "xx", starling.MachineFailed},
				{"v4", "ok", "auto", "xx", starling.MachineHealthy},
			} {
				starts := m.app("data", c.version)
				m.deploy(smallFiles(c.version, c.mode), c.want, method, func(g *starling.Goal) {
					const crashOnce = `printf x >>"$0"; test "$(cat "$0")" != x && exec "$@"`
					g.Deploy.Run, g.Deploy.Strategy.MaxFailed = append([]string{"sh", "-c", crashOnce, starts}, g.Deploy.Run...), c.maxFailed
				})
				if got := testapp.ReadFileOr(starts, ""); got != c.starts {
					t.Errorf("%s was started %d times, want %d", c.version, len(got), len(c.starts))
				}
			}
			if got := m.version(); got != "v4" {
				t.Errorf("%q answers", got)
			}
		})
	}
}
