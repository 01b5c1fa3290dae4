package imageapps

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// step replaces all of an app's containers.
type step struct {
	name    string
	version string   // that must answer afterwards
	args    []string // of starling; none: SIGKILL
}

func (s step) graceful() bool { return s.args != nil }

// deployed is an app that runs.
type deployed struct {
	app
	*cluster
	public int
	// A database must have these acknowledged writes. Recent ones may not have been followed by a graceful stop yet.
	saved, recent []string
}

func runSteps(t *testing.T, c *cluster, a app) {
	images := a.saveImages(t, t.TempDir())
	first, second := c.starling(t, "artifact", "push", images[0], "--quiet"), c.starling(t, "artifact", "push", images[1], "--quiet")
	d := &deployed{app: a, cluster: c, public: c.create(t, a, a.name, first)}
	wantVersion(t, "after the deployment", startLoad(t, a, d.public).Stop(), "v1")
	if a.twin {
		twin := startLoad(t, a, c.create(t, a, a.name+"-twin", first))
		defer func() { wantVersion(t, "at the second app", twin.Stop(), "v1") }()
	}
	for _, s := range []step{
		{"update", "v2", []string{"deploy", a.name, "--artifact", second}},
		{"restart", "v2", []string{"app", "restart", a.name}},
		{"crash", "v2", nil},
		{"rollback", "v1", []string{"rollback", a.name}},
	} {
		d.play(t, s)
	}
}

func (d *deployed) play(t *testing.T, s step) {
	l := startLoad(t, d.app, d.public)
	// `logs --since` has a resolution of one second, which this step must not share with the previous one.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	began, old := time.Now(), d.servers(t, d.app)
	if s.graceful() {
		d.starling(t, s.args...)
	} else {
		d.kill(t, old)
	}
	ended := time.Now()
	testenv.Until(t, stepTimeout, "the previous processes have ended", func() bool {
		for pid := range d.servers(t, d.app) {
			if _, survives := old[pid]; survives {
				return false
			}
		}
		return true
	})
	d.awaitLogs(t, s, began)
	if !s.graceful() {
		ready := time.Now()
		testenv.Until(t, stepTimeout, "the app answers again", func() bool {
			return slices.ContainsFunc(l.Since(ready), func(r visitors.Request) bool { return r.Err == nil })
		})
		ended = time.Now()
	}
	awaitRequests(t, l)
	requests := l.Stop()
	t.Logf("%s: %.1f s, %s", s.name, ended.Sub(began).Seconds(), summary(requests))
	wantVersion(t, "after the "+s.name, l.Since(ended), s.version)
	if d.stored != nil { // a database closes its connections when it stops, which no proxy can hide
		d.checkWrites(t, s, requests)
	} else if s.graceful() {
		wantVersion(t, "during the "+s.name, requests, "v1", "v2")
	}
	if d.verify != nil {
		d.verify(t, d.public)
	}
}

// kill sends SIGKILL to the main process of each copy.
func (d *deployed) kill(t *testing.T, parents map[int]int) {
	killed := 0
	for pid, parent := range parents {
		if _, worker := parents[parent]; !worker {
			must(t, syscall.Kill(pid, syscall.SIGKILL))
			killed++
		}
	}
	if killed != d.count {
		t.Fatalf("%d copies were running, want %d", killed, d.count)
	}
}

// awaitLogs waits until each copy has logged one start, one stop if the step is graceful, and, unless it is a database, a request after the start.
func (d *deployed) awaitLogs(t *testing.T, s step, since time.Time) {
	lines := []string{d.readyLog}
	if s.graceful() {
		lines = append(lines, d.stopLog...)
	}
	prefixes := []string{""}
	if d.count > 1 {
		prefixes = []string{"web | ", "web.2 | "}
	}
	for i, prefix := range prefixes {
		testenv.Eventually(t, requestTimeout, func() error {
			all := strings.Split(d.starling(t, "logs", d.name, "--since", since.UTC().Format(time.RFC3339Nano)), "\n")
			log := strings.Join(slices.DeleteFunc(all, func(line string) bool { return !strings.Contains(line, prefix) }), "\n")
			for _, line := range lines {
				if n := strings.Count(log, line); n != 1 {
					return fmt.Errorf("%s: copy %d logged %q %d times, want once", s.name, i+1, line, n)
				}
			}
			if _, after, _ := strings.Cut(log, d.readyLog); d.stored == nil && !strings.Contains(after, "GET /?id=") {
				return fmt.Errorf("%s: copy %d logged no request", s.name, i+1)
			}
			return nil
		})
	}
}

func (d *deployed) checkWrites(t *testing.T, s step, requests []visitors.Request) {
	if s.graceful() || d.durable {
		d.saved, d.recent = append(d.saved, d.recent...), nil
		for _, r := range requests {
			if r.Err == nil {
				d.recent = append(d.recent, r.ID)
			}
		}
	} else {
		d.recent = nil
	}
	stored := d.stored(t, d.public)
	lost := slices.DeleteFunc(slices.Concat(d.saved, d.recent), func(id string) bool { return strings.Contains(stored, id) })
	if len(lost) > 0 {
		t.Errorf("%s: %d of %d acknowledged writes are lost", s.name, len(lost), len(d.saved)+len(d.recent))
	}
}

func wantVersion(t *testing.T, when string, requests []visitors.Request, versions ...string) {
	t.Helper()
	for _, r := range requests {
		if r.Err != nil || !slices.Contains(versions, r.Release) {
			t.Errorf("%s, a request at %s got %q, %v; want one of %s", when, r.Began.Format(time.StampMilli), r.Release, r.Err, versions)
			return
		}
	}
}

func summary(requests []visitors.Request) string {
	failed := map[bool]int{}
	var slowest time.Duration
	var example string
	for _, r := range requests {
		slowest = max(slowest, r.Took)
		if r.Err != nil {
			failed[r.Kept]++
			example = fmt.Sprintf(": %.150s", r.Err)
		}
	}
	return fmt.Sprintf("%d requests, slowest %.1f s, %d failed on new connections and %d on kept ones%s",
		len(requests), slowest.Seconds(), failed[false], failed[true], example)
}
