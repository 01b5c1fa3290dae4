package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Every role tells its metrics. A full cache disk, an app that crashes again and again and an absent machine show in them and in
// the status, also of another region. Warnings go with their causes.
func TestTroublesAreSeen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	needSmallDisks(t)
	m := readManualOf(t, "operate.md", "What is wrong now")
	c := newMonitored(t, devcluster.Size{Regions: 2, Servers: 3, Caches: 1, Workers: 1, Machines: 3})
	c.onSmallDisk("r2-cache-1")
	c.start()
	status := func(want bool, parts ...string) {
		t.Helper()
		c.eventually(3*time.Minute, func() error {
			out, errs, code := m.try("starling status", "status", "status --addr http://"+c.w.Procs[0].HTTP)
			for _, part := range parts {
				if code != 0 || errs != "" || strings.Contains(out, part) != want {
					return fmt.Errorf("%q in the status should be %t:\n%s%s", part, want, out, errs)
				}
			}
			return nil
		})
	}
	c.runApp()
	status(false, "absent", "full", "Not well")
	c.measures(`starling_app_healthy{app="hello"`, `starling_cache_bytes{state="pinned"`, `starling_cache_sent_bytes_total{peer_region="r2",peer_role="cache"`,
		`starling_machine_fetched_bytes_total{source="cache"`, `starling_worker_build_duration_seconds_sum{result="done"`,
		`starling_deployment_stage_duration_seconds_sum{stage="building"`, `starling_deployment_bytes_total{way="upload"`,
		`starling_http_requests_total{code="200",route="GET /v1/deployments/{id}"`, `starling_http_request_duration_seconds_sum{route="POST /rpc/v1/`,
		"starling_raft_commit_duration_seconds_sum", "starling_raft_write_duration_seconds_sum", "starling_raft_apply_duration_seconds_sum",
		"starling_raft_heartbeat_duration_seconds_sum", "starling_quic_sent_bytes_total", "starling_region_seen", "starling_link_round_trip_seconds")
	var texts []string
	for _, name := range []string{"r1-server-1", "r1-server-2", "r1-server-3", "r1-cache-1", "r1-worker-1", "r1-machine-1"} {
		text, err := scrapeText(t.Context(), c.w.Named(name))
		for _, want := range []string{"\ngo_goroutines ", "\nprocess_cpu_seconds_total ", "\nstarling_build_info{"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %v", name, want, err)
			}
		}
		texts = append(texts, text)
	}

	filler := c.fillDisk("r2-cache-1")
	c.crashApp()
	c.crash("r1-machine-2", "r1-worker-1")
	status(true, "r2: the disk of cache r2-cache-1 is full", "r1: machine r1-machine-2 is absent", "r1: worker r1-worker-1 is absent", "Not well now", "out of cheese")
	c.measures("starling_app_crashes_total", `starling_ailing_machines{app="hello",instance="r1`, "starling_machines_absent")

	if err := errors.Join(os.Remove(filler), os.Remove(c.poison)); err != nil {
		t.Fatal(err)
	}
	mustCLI(t, "server", "force-leave", "r1-worker-1", "--addr", "http://"+c.w.Procs[0].HTTP)
	c.again(c.w.Named("r1-machine-2"))
	status(false, "absent", "full")

	page := textOf(t, monitoringDir+"METRICS.md")
	for _, name := range regexp.MustCompile(`# TYPE starling_(\w+)`).FindAllStringSubmatch(strings.Join(texts, ""), -1) {
		if !strings.Contains(page, "`"+name[1]+"`") && !strings.Contains(page, "`"+name[1]+"{") {
			t.Errorf("METRICS.md lacks %s", name[1])
		}
	}
	t.Run("names", func(t *testing.T) {
		for _, text := range texts {
			promtool(t, text, "check", "metrics")
		}
	})
	t.Run("dashboard", func(t *testing.T) { checkDashboard(t, c.seen) })
}

// checkDashboard has Prometheus run every query on series that were scraped: each must find something.
func checkDashboard(t *testing.T, seen map[string]float64) {
	text := textOf(t, monitoringDir+"dashboard.json")
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		t.Fatal(err)
	}
	var test promTest
	unknown := metricsIn(text)
	for series, v := range seen {
		if name, _, _ := strings.Cut(series, "{"); strings.Contains(text, name) {
			unknown = slices.DeleteFunc(unknown, func(n string) bool { return n == name })
			test.Series = append(test.Series, promSeries{series, fmt.Sprintf("%f+0x4", v)})
		}
	}
	for _, p := range dashboard.Panels {
		for _, q := range p.Targets {
			test.wantNone("absent("+strings.NewReplacer("$region", "r1", "$__rate_interval", "1m").Replace(q.Expr)+")", 4)
		}
	}
	if len(unknown) > 0 || len(test.Queries) == 0 {
		t.Errorf("%d queries; no process has %v", len(test.Queries), unknown)
	}
	test.run(t)
}

// monitored is a world of real processes, each with its metrics at its HTTP address.
type monitored struct {
	*cluster
	program string
	poison  string             // a file: while it is there, the app crashes
	seen    map[string]float64 // all that measures has scraped
}

// newMonitored plans one; start runs it.
func newMonitored(t *testing.T, size devcluster.Size) *monitored {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w, err := devcluster.New(program, t.TempDir(), size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		for _, p := range w.Procs {
			if t.Failed() {
				t.Logf("%s:\n%s", p.Name, p.Tail())
			}
		}
	})
	c := &monitored{cluster: &cluster{t: t, w: w}, program: program, poison: filepath.Join(w.Dir, "poison"), seen: map[string]float64{}}
	block := regexp.MustCompile(`(?s)    metrics \{.*?\}\n`).FindString(textOf(t, "../docs/operate.md"))
	for _, p := range w.Procs {
		if p.Role != starling.RoleServer {
			c.write(p.Config, textOf(t, p.Config)+strings.Replace(block, "10.0.0.5:7474", p.HTTP, 1))
		}
	}
	return c
}

func (c *monitored) start() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience(c.t, 3*time.Minute))
	defer cancel()
	err := c.w.Start()
	if err == nil {
		c.apis, err = c.w.Ready(ctx)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *monitored) write(name, text string) {
	c.t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

// under has a process started by a command, which gets its command line.
func (c *monitored) under(name, command string) {
	p := c.w.Named(name)
	p.Bin = filepath.Join(filepath.Dir(p.Config), "start")
	syscall.ForkLock.RLock() // a child that inherited the open file would keep it from running
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(p.Bin, fmt.Appendf(nil, "#!/bin/sh\nexec %s %q \"$@\"\n", command, c.program), 0o700); err != nil {
		c.t.Fatal(err)
	}
}

// onSmallDisk gives a process a file system of 64 MiB, which goes with it.
func (c *monitored) onSmallDisk(name string) {
	c.under(name, `unshare -rm sh -c 'mkdir data && mount -t tmpfs -o size=64m small data && exec "$@"' -`)
}

func needSmallDisks(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "small", t.TempDir()).CombinedOutput(); err != nil {
		t.Skipf("a process cannot have a file system of its own here: %v: %s", err, out)
	}
}

// fillDisk writes a file to such a disk until nothing is left.
func (c *monitored) fillDisk(name string) (file string) {
	c.t.Helper()
	file = fmt.Sprintf("/proc/%d/cwd/data/filler", c.w.Named(name).PID())
	if err := os.WriteFile(file, make([]byte, 65<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		c.t.Fatalf("filling the disk: %v", err)
	}
	return file
}

// runApp deploys an app that is well until crashApp.
func (c *monitored) runApp() {
	c.t.Helper()
	r, files := newRepo(c.t), release("v1", true)
	files["src/serve"] = fmt.Sprintf("#!/bin/sh\nuntil [ -e %q ]; do sleep 1; done\necho out of cheese\nexit 3\n", c.poison)
	sha := r.commit(files)
	c.apply(c.apis["r1"], r.app("hello", func(a *starling.App) { a.Deploy.Health.Deadline = starling.Duration(time.Minute) }))
	c.deploy(c.apis["r1"], "hello", sha, starling.PhaseSucceeded)
}

func (c *monitored) crashApp() { c.write(c.poison, "") }

func (c *monitored) crash(names ...string) {
	for _, name := range names {
		c.kill(c.w.Named(name))
	}
}

// measures waits until, for each prefix, some series that begins so is above 0.
func (c *monitored) measures(prefixes ...string) {
	c.t.Helper()
	c.eventually(2*time.Minute, func() error {
		maps.Copy(c.seen, c.scrape())
		for series, v := range c.seen {
			prefixes = slices.DeleteFunc(prefixes, func(p string) bool { return v > 0 && strings.HasPrefix(series, p) })
		}
		if len(prefixes) > 0 {
			time.Sleep(time.Second) // scrapes of all are not cheap
			return fmt.Errorf("no process has %q", prefixes)
		}
		return nil
	})
}

// scrape reads all processes, and labels their series as packaging/monitoring/prometheus.yml would.
func (c *monitored) scrape() map[string]float64 {
	all := map[string]float64{}
	for _, p := range c.w.Procs {
		job := "starling"
		if p.Role == starling.RoleMachine {
			job = "starling-machines"
		}
		text, err := scrapeText(c.t.Context(), p)
		if text += "up 1\n"; err != nil {
			text = "up 0\n"
		}
		for line := range strings.Lines(text) {
			if line[0] == '#' {
				continue
			}
			i := strings.LastIndexByte(line, ' ')
			series := line[:i] + "{"
			if line[i-1] == '}' {
				series = line[:i-1] + ","
			}
			series += fmt.Sprintf("instance=%q,job=%q,region=%q}", p.Name, job, p.Region)
			if all[series], err = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64); err != nil {
				c.t.Errorf("%s: %v", series, err)
			}
		}
	}
	return all
}

func scrapeText(ctx context.Context, p *devcluster.Proc) (string, error) {
	path := "/metrics"
	if p.Role == starling.RoleServer {
		path = "/v1/metrics"
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.HTTP+path, nil)
	if err != nil {
		return "", err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return "", errors.New(res.Status)
	}
	b, err := io.ReadAll(res.Body)
	return string(b), err
}

func textOf(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
