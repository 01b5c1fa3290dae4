package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The app logs when it begins and ceases to serve. It does not begin while the file "hold" exists.
const loggingApp = `cd %s
trap 'rm -f $STARLING_NODE; echo $STARLING_NODE - >>log; exit' TERM
sleep 0.5
while test -e hold; do sleep 0.2; done
echo $STARLING_NODE %s >>log; touch $STARLING_NODE
sleep 3600 & wait
`

// cappedSpec runs loggingApp, and lets a quarter of the machines stop.
func cappedSpec(dir string, bake time.Duration, waves ...string) starling.DeploySpec {
	return starling.DeploySpec{
		Run: []string{"sh", "run.sh"}, Switch: starling.SwitchStopFirst,
		Health: &starling.Health{
			Exec: []string{"sh", "-c", "test -e " + dir + "/$STARLING_NODE"}, Interval: starling.Duration(300 * time.Millisecond),
			HealthyAfter: starling.Duration(time.Millisecond), Timeout: starling.Duration(time.Minute), Deadline: starling.Duration(5 * time.Minute),
		},
		Strategy: starling.Strategy{MaxUnavailable: "25%", Waves: waves, Bake: starling.Duration(bake), AutoRevert: true},
	}
}

func TestEachRegionHasItsOwnMaxUnavailable(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Machines: 4})
	api, dir, machines := c.client(c.w.WithRole(starling.RoleServer)[0]), t.TempDir(), len(c.w.WithRole(starling.RoleMachine))
	deploy := func(version string) *starling.Deployment {
		return c.submit(api, starling.Submission{App: "web", Artifact: c.pushScript(t, api, "web", fmt.Sprintf(loggingApp, dir, version), cappedSpec(dir, 0))})
	}
	// regionsStopped fails if two machines of one region were ever stopped together.
	regionsStopped := func() int {
		log, err := os.ReadFile(filepath.Join(dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		stopped := map[string]bool{}
		for line := range strings.Lines(string(log)) {
			machine, now, _ := strings.Cut(strings.TrimSpace(line), " ")
			switch region := c.w.Named(machine).Region; {
			case now != "-":
				delete(stopped, region)
			case stopped[region]:
				t.Fatalf("two machines of %s were stopped together:\n%s", region, log)
			default:
				stopped[region] = true
			}
		}
		return len(stopped)
	}
	c.succeeds(api, deploy("v1"), machines)

	hold := filepath.Join(dir, "hold")
	if err := os.WriteFile(hold, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	d := deploy("v2")
	c.eventually(2*time.Minute, func() error {
		if n := regionsStopped(); n != 2 {
			return fmt.Errorf("%d regions have stopped a machine", n)
		}
		return nil
	})
	if err := os.Remove(hold); err != nil {
		t.Fatal(err)
	}
	c.succeeds(api, d, machines)
	if n := regionsStopped(); n != 0 {
		t.Errorf("%d regions still have a stopped machine", n)
	}
}

func TestMaxUnavailable(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const machines = 4 // one more than the relays
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Machines: machines})
	leader, api := c.leader()
	dir := t.TempDir()
	started := func(d *starling.Deployment, err error) *starling.Deployment {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	deploy := func(version string, bake time.Duration, waves ...string) *starling.Deployment {
		return c.submit(api, starling.Submission{App: "web", Artifact: c.pushScript(t, api, "web", fmt.Sprintf(loggingApp, dir, version), cappedSpec(dir, bake, waves...))})
	}
	// await waits until n machines run a version, or "-". It fails if more than limit were ever stopped together.
	await := func(n int, version string, limit int) {
		t.Helper()
		c.eventually(2*time.Minute, func() error {
			log, err := os.ReadFile(filepath.Join(dir, "log"))
			runs, counts := map[string]string{}, map[string]int{}
			for line := range strings.Lines(string(log)) {
				machine, now, _ := strings.Cut(strings.TrimSpace(line), " ")
				counts[runs[machine]]--
				counts[now]++
				if runs[machine] = now; counts["-"] > limit {
					t.Fatalf("%d machines were stopped together:\n%s", counts["-"], log)
				}
			}
			if err == nil && counts[version] != n {
				err = fmt.Errorf("want %d machines with %s: %v", n, version, runs)
			}
			return err
		})
	}
	whileStartsAreHeld := func(do func()) {
		hold := filepath.Join(dir, "hold")
		if err := os.WriteFile(hold, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		do()
		if err := os.Remove(hold); err != nil {
			t.Fatal(err)
		}
	}
	c.succeeds(api, deploy("v1", 0), machines)

	var d *starling.Deployment
	whileStartsAreHeld(func() {
		d = deploy("v2", 0)
		await(1, "-", 1)
		c.kill(leader)
		time.Sleep(turns.Handover + 7*time.Second) // the next leader could grant a turn by now
	})
	c.succeeds(api, d, machines)
	c.succeeds(api, started(api.Order(t.Context(), "web", starling.OrderRestart, starling.OrderOptions{}, "")), machines)
	await(machines, "v2", 1)

	d = deploy("v3", time.Hour, "3", "100%")
	await(3, "v3", 1)
	started(api.Act(t.Context(), d.ID, starling.ActionCancel))
	await(machines, "v2", 1)

	c.succeeds(api, started(api.Rollback(t.Context(), "web", 0, "")), machines)
	await(machines, "v1", 1)

	whileStartsAreHeld(func() {
		d = started(api.RollbackWith(t.Context(), "web", starling.RollbackOptions{To: 2, AtOnce: true}, ""))
		await(machines, "-", machines)
	})
	c.succeeds(api, d, machines)
}
