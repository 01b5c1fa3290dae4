package verdicts

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	machines      = 2
	setupsAtOnce  = 8
	baselineTime  = 35 * time.Second // of traffic to the previous release
	watchMargin   = 3 * time.Second  // for a rollback that was decided at the end of the watch
	settleTimeout = 2 * time.Minute
	stepTimeout   = 10 * time.Minute

	analysis = `strategy {
      waves = ["1", "100%"]
      traffic { watch = "30s" }
    }`
)

type cluster struct {
	testenv.Dev
	grpcServer string
	setups     chan struct{}
}

func startCluster(t *testing.T) *cluster {
	dev := testenv.StartDev(t, *binary, machines)
	c := &cluster{dev, dev.Dir + "-programs", make(chan struct{}, setupsAtOnce)}
	program, err := os.ReadFile(*programs)
	must(t, err)
	must(t, os.WriteFile(c.grpcServer, program, 0o755)) // the apps' user may be unable to read the repository
	return c
}

// try runs a command of the CLI, and returns its standard output even if it fails.
func (c *cluster) try(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, *binary, append(args, "--addr", c.Address)...)
	cmd.Env, cmd.Stderr = append(cmd.Environ(), "STARLING_PUSH_CACHE_SIZE=0"), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return out, err
}

func (c *cluster) starling(t *testing.T, args ...string) []byte {
	t.Helper()
	out, err := c.try(args...)
	must(t, err)
	return out
}

func (c *cluster) apply(t *testing.T, s scenario, strategy string) {
	run := map[server]string{
		node:     `"node", "server.js"`,
		gunicorn: `"gunicorn", "--bind=127.0.0.1:$PORT", "--threads=64", "pages"`,
		grpc:     fmt.Sprintf(`%q, "grpc-pages"`, c.grpcServer),
	}[s.server]
	check := fmt.Sprintf(`http = "http://127.0.0.1:$PORT%s"`, s.healthPath)
	if s.server == grpc {
		check = `tcp = "127.0.0.1:$PORT"`
	}
	c.starling(t, "app", "apply", testenv.WriteFile(t, "starling.hcl", fmt.Sprintf(`app %q {
  deploy {
    run            = [%s]
    switch         = "proxy"
    listen_address = "127.0.0.1"
    proxy { protocol = "http" }
    health { %s }
    %s
  }
}
`, s.name, run, check, strategy)))
}

var digestRE = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

func (c *cluster) push(t *testing.T, app string, b behaviour) string {
	text, err := json.Marshal(b)
	must(t, err)
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata")))
	must(t, os.WriteFile(filepath.Join(dir, "behaviour.json"), text, 0o644))
	return string(digestRE.Find(c.starling(t, "artifact", "push", dir, "--app", app)))
}

// setUp deploys the previous release without analysis, and returns the app's address on each machine.
func (c *cluster) setUp(t *testing.T, s scenario) (addresses []string) {
	c.setups <- struct{}{}
	defer func() { <-c.setups }()
	c.apply(t, s, "")
	t.Cleanup(func() { c.starling(t, "app", "delete", s.name, "--at-once", "--force", "--detach") })
	c.starling(t, "deploy", s.name, "--artifact", c.push(t, s.name, s.behaviour(oldVersion, s.release.previous, usualMS)))
	c.apply(t, s, analysis)
	var endpoints []starling.Endpoint
	testenv.Until(t, settleTimeout, "each machine is an endpoint", func() bool {
		must(t, json.Unmarshal(c.starling(t, "app", "endpoints", s.name, "--json"), &endpoints))
		return len(endpoints) == machines
	})
	for _, e := range endpoints {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", e.Port))
	}
	return addresses
}

func (c *cluster) run(t *testing.T, s scenario) result {
	addresses := c.setUp(t, s)
	artifact := c.push(t, s.name, s.behaviour(newVersion, s.release.fault, s.release.ms))
	client := newClient(t, s)
	if s.traffic.gives >= probes {
		client.establishTraffic(t, startBalancer(t, s, addresses))
	}
	r := c.deploy(t, s, artifact)

	// Machines follow a verdict with some delay. What they answer in the end is the result.
	reported := r.got
	for deadline := time.Now().Add(settleTimeout); ; time.Sleep(time.Second) {
		var answers []string
		if r.got, answers = client.observe(t.Context(), addresses); r.got == reported {
			return r
		}
		if time.Now().After(deadline) {
			r.reason = fmt.Sprintf("reported as %s, but the machines answer %q; %s", reported, answers, r.reason)
			return r
		}
	}
}

// deploy returns the verdict that Starling reports after the deployment and its watch.
func (c *cluster) deploy(t *testing.T, s scenario, artifact string) result {
	var d starling.Deployment
	out, exit := c.try("deploy", s.name, "--artifact", artifact, "--json")
	if err := json.Unmarshal(out, &d); err != nil || !d.Phase.Terminal() {
		t.Fatalf("the deployment has no result: %v, %v", exit, err)
	}
	if d.Phase != starling.PhaseSucceeded {
		return result{s, reverted, d.EndedAt.Sub(d.CreatedAt), d.Reason}
	}
	time.Sleep(time.Until(d.WatchEnd.Add(watchMargin)))
	if d = c.deployment(t, d.ID); d.RevertedBy != "" {
		rollback := c.deployment(t, d.RevertedBy)
		return result{s, reverted, rollback.CreatedAt.Sub(d.CreatedAt), "watch: " + rollback.Rollback.Reason}
	}
	var reasons []string
	for _, v := range d.Verdicts {
		reasons = append(reasons, fmt.Sprintf("wave %d: %s", v.Wave+1, v.Reason))
	}
	return result{s, kept, d.EndedAt.Sub(d.CreatedAt), strings.Join(reasons, "; ")}
}

func (c *cluster) deployment(t *testing.T, id string) (d starling.Deployment) {
	must(t, json.Unmarshal(c.starling(t, "status", id, "--json"), &d))
	return d
}

// observe asks each machine which version it runs.
func (c *client) observe(ctx context.Context, addresses []string) (v verdict, answers []string) {
	for _, address := range addresses {
		version, err := c.version(ctx, address, c.healthPath, http.Header{})
		if err != nil {
			version = err.Error()
		}
		answers = append(answers, version)
	}
	switch strings.Join(slices.Compact(slices.Clone(answers)), ",") {
	case newVersion:
		return kept, answers
	case oldVersion:
		return reverted, answers
	}
	return unsettled, answers
}
