package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// trafficShop runs testdata/shop behind the proxy, on two machines in each of three regions.
type trafficShop struct {
	*cluster
	api     *client.Client
	dir     string
	clients *shopClients
}

// It does not run in parallel, because the load of other tests would change the latencies that are compared.
func TestTrafficCatchesBadReleases(t *testing.T) {
	testenv.Slow(t)
	s := &trafficShop{dir: t.TempDir()}
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", s.dir, "./testdata/shop").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.cluster = asProcesses(t, devcluster.Size{Regions: 3, Servers: 1, Caches: 1, Machines: 6, AppPorts: true})
	home := s.w.Named("r1-server-1")
	s.use(home)
	s.api, s.clients = s.client(home), newShopClients(t, s.w.WithRole(starling.RoleMachine))

	s.firstReleaseHasNoTraffic()
	s.countsMatchTheClients()
	s.clients.start(t)
	s.failingReleaseIsReverted()
	s.goodReleasePasses()
	s.isRolledBackOnce(s.outageFailsNoRelease(), "v4.fail")
	s.setStrategy(oneWave + `traffic { watch = "10m" }`)
	s.isRolledBackOnce(s.ends(s.release("v5"), starling.PhaseSucceeded), "v5.crash")
}

const (
	oneWave  = "waves = [\"100%\"]\n"
	twoWaves = "waves = [\"50%\", \"100%\"]\n"
)

func (s *trafficShop) firstReleaseHasNoTraffic() {
	s.setStrategy(oneWave + `traffic { watch = "0s" }`)
	out := mustCLI(s.t, "deploy", "shop", "--artifact="+s.artifact("v1"))
	testenv.WantLines(s.t, out, "succeeded", "warning: 1 of 1 waves continued without passing traffic analysis")

	s.setStrategy(twoWaves + `traffic { patience = "20m" }`)
	out, _, _ = cli(s.t, "plan", "shop", "--artifact="+s.artifact("v2"))
	testenv.WantLines(s.t, out, "deploy.strategy.traffic.patience", "waits for: traffic analysis", "but deploy.deadline is 30m")
}

func (s *trafficShop) countsMatchTheClients() {
	all := func(shopAnswer) bool { return true }
	stop := s.clients.start(s.t)
	testenv.Until(s.t, time.Minute, "clients are served", func() bool { return len(s.clients.where(all)) >= 1500 })
	stop()
	s.clients.post(s.clients.machines[0], "/error")
	far := s.client(s.w.Named("r3-server-1"))
	var status starling.AppStatus
	s.eventually(40*time.Second, func() error {
		list, err := far.AppStatuses(s.t.Context(), "shop")
		if err != nil {
			return err
		}
		status = list.Apps[0]
		for _, r := range status.Regions {
			if err := sameTraffic(r.Traffic, 2, s.clients.where(func(a shopAnswer) bool { return a.machine.Region == r.Name })); err != nil {
				return fmt.Errorf("region %s: %w", r.Name, err)
			}
		}
		return sameTraffic(status.Traffic, 6, s.clients.where(all))
	})
	id := status.Release.ID
	want := fmt.Sprintf("%s on 6 machines, last minute: %d requests, 1 failed", id, len(s.clients.where(all)))
	s.says(want, "status", "shop")
	s.says(want, "status", id)
	s.says(want, "why", "shop")
	res, err := http.Get("http://" + s.w.Named("r1-server-1").HTTP + "/v1/metrics")
	s.must(err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	s.must(err)
	testenv.WantLines(s.t, string(body), fmt.Sprintf(`starling_traffic_requests{app="shop",deployment=%q} %d`, id, status.Regions[0].Traffic.Releases[0].Requests))
}

func sameTraffic(got *starling.AppTraffic, machines int, answers []shopAnswer) error {
	var took []time.Duration
	for _, a := range answers {
		if !a.failed {
			took = append(took, a.took)
		}
	}
	slices.Sort(took)
	median, failed := 1000*took[len(took)/2].Seconds(), len(answers)-len(took)
	if got != nil && got.NoData == 0 && len(got.Releases) == 1 {
		const bucket, appMS = 1.2, 100 // the proxy's latency lies between the app's and the client's
		if r := got.Releases[0]; r.Machines == machines && r.Requests == int64(len(answers)) && r.Errors == int64(failed) && r.MedianMS > appMS/bucket && r.MedianMS < median*bucket {
			return nil
		}
	}
	return fmt.Errorf("reported %+v; clients saw %d requests, %d errors, median %.1f ms", got, len(answers), failed, median)
}

func (s *trafficShop) failingReleaseIsReverted() {
	s.setStrategy(twoWaves + "traffic {}")
	began := s.inject("v2.fail")
	d := s.ends(s.release("v2"), starling.PhaseFailed)
	s.recovers("v2.fail", began, d.EndedAt, "v1")
	testenv.WantLines(s.t, d.Reason, "traffic, wave 1 of 2, failed")
	if n := s.clients.machinesWith("v2", began); n > 3 {
		s.t.Errorf("the release reached %d machines, but the first wave has 3", n)
	}
}

func (s *trafficShop) goodReleasePasses() {
	s.setStrategy(twoWaves + `traffic { watch = "0s" }`) // only a proven release shows that an outage is shared
	began := time.Now()
	d := s.ends(s.release("v3"), starling.PhaseSucceeded)
	s.t.Logf("a good release took %d ms", d.Timings.RolloutMS)
	testenv.WantLines(s.t, s.says("before the switch:", "status", d.ID), "traffic, wave 1 of 2, passed", "traffic, wave 2 of 2, passed")
	if failed := s.clients.failedSince(began); len(failed) > 0 {
		s.t.Errorf("%d requests failed", len(failed))
	}
}

func (s *trafficShop) outageFailsNoRelease() *starling.Deployment {
	s.setStrategy(twoWaves + "bake = \"10m\"\ntraffic { watch = \"10m\" }")
	d := s.release("v4")
	testenv.Until(s.t, time.Minute, "the first wave serves", func() bool { return s.clients.machinesWith("v4", d.CreatedAt) == 3 })
	began := s.inject("outage")
	testenv.Until(s.t, 2*time.Minute, "the outage has lasted", func() bool { return len(s.clients.failedSince(began)) >= 4500 })
	s.must(os.Remove(filepath.Join(s.dir, "outage")))
	s.t.Logf("the outage lasted %s", time.Since(began))
	s.says("traffic, wave 1 of 2, good", "status", d.ID)
	mustCLI(s.t, "promote", d.ID)
	return s.ends(d, starling.PhaseSucceeded)
}

func (s *trafficShop) isRolledBackOnce(d *starling.Deployment, fault string) {
	s.says("watched until", "status", d.ID)
	s.says("watched until", "status", "shop")
	began := s.inject(fault)
	s.says("rolled back automatically by", "status", d.ID)
	d, err := s.api.Deployment(s.t.Context(), d.ID)
	s.must(err)
	back := s.ends(&starling.Deployment{ID: d.RevertedBy}, starling.PhaseSucceeded)
	s.recovers(fault, began, back.CreatedAt, "v3")
	s.says("automatic rollback: ", "status", "shop")
	s.says("automatic rollback: ", "status", back.ID)
	s.says(back.Rollback.Reason, "why", d.ID)
	newest, err := s.api.Deployments(s.t.Context(), starling.DeploymentFilter{App: "shop", Limit: 2})
	s.must(err)
	if newest[0].ID != back.ID || newest[1].ID != d.ID {
		s.t.Errorf("the newest deployments are %s and %s, want %s and %s", newest[0].ID, newest[1].ID, back.ID, d.ID)
	}
}

// recovers waits until a version serves everywhere without errors, and logs what a fault has cost the clients.
func (s *trafficShop) recovers(fault string, began, verdict time.Time, version string) {
	s.t.Helper()
	var failed []shopAnswer
	testenv.Until(s.t, time.Minute, version+" serves again", func() bool {
		failed = s.clients.failedSince(began)
		return len(failed) > 0 && s.clients.machinesWith(version, failed[len(failed)-1].at.Add(time.Second)) == len(s.clients.machines)
	})
	served := failed[len(failed)-1].at // later if the proxy held requests while the app restarted
	for _, m := range s.clients.machines {
		first := s.clients.where(func(a shopAnswer) bool { return a.machine == m && a.version == version && a.at.After(failed[0].at) })[0]
		if first.at.After(served) {
			served = first.at
		}
	}
	s.t.Logf("%s: verdict after %s and %d failed requests; served again after %s and %d", fault, verdict.Sub(failed[0].at).Round(time.Millisecond),
		len(failed)-len(s.clients.failedSince(verdict)), served.Sub(failed[0].at).Round(time.Millisecond), len(failed))
}

func (s *trafficShop) setStrategy(strategy string) {
	s.t.Helper()
	s.says("shop", "app", "apply", testenv.WriteFile(s.t, "shop.hcl", fmt.Sprintf(`app "shop" {
	  deploy {
	    run    = ["%[1]s/shop", "%[1]s"]
	    switch = "proxy"
	    health {
	      http          = "http://127.0.0.1:$PORT/healthz"
	      interval      = "200ms"
	      timeout       = "20s"
	      healthy_after = "200ms"
	    }
	    strategy {
	      %s
	    }
	  }
	}`, s.dir, strategy)))
}

func (s *trafficShop) artifact(version string) string {
	return strings.Fields(mustCLI(s.t, "artifact", "push", filepath.Dir(testenv.WriteFile(s.t, "version", version)), "--app=shop"))[0]
}

func (s *trafficShop) release(version string) *starling.Deployment {
	digest, err := starling.ParseDigest(s.artifact(version))
	s.must(err)
	return s.submit(s.api, starling.Submission{App: "shop", Artifact: digest})
}

func (s *trafficShop) ends(d *starling.Deployment, want starling.Phase) *starling.Deployment {
	s.t.Helper()
	if d = s.wait(s.api, d); d.Phase != want {
		s.t.Fatalf("%s ended as %s, want %s: %s %+v", d.ID, d.Phase, want, d.Reason, d.Verdicts)
	}
	return d
}

// inject starts one of the faults of testdata/shop.
func (s *trafficShop) inject(fault string) (began time.Time) {
	began = time.Now()
	s.must(os.WriteFile(filepath.Join(s.dir, fault), nil, 0o644))
	return began
}

// says repeats a command until it succeeds and prints a text.
func (s *trafficShop) says(text string, args ...string) (out string) {
	s.t.Helper()
	s.eventually(time.Minute, func() error {
		got, errs, code := cli(s.t, args...)
		if out = got; code != 0 || !strings.Contains(out, text) {
			return fmt.Errorf("%v: exit %d, want %q in %s%s", args, code, text, out, errs)
		}
		return nil
	})
	return out
}

func (s *trafficShop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
