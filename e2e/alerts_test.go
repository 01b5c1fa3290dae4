package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const monitoringDir = "../packaging/monitoring/"

// A recording has a sample of each series every scrapeEvery: quietScrapes, and then faultScrapes after the fault began.
const (
	scrapeEvery  = 15 * time.Second
	quietScrapes = 3
	faultScrapes = 13
)

func recordingOf(fault string) string { return filepath.Join("testdata", "faults", fault+".txt") }

// On what was scraped during each fault, no alert is even pending before it, and at the end its own fire and no others.
func TestAlertsFireInTheirFaults(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	promtool(t, "", "check", "config", monitoringDir+"prometheus.yml")
	tried := map[string]bool{}
	for _, f := range recordedFaults() {
		var test promTest
		for line := range strings.Lines(textOf(t, recordingOf(f.name))) {
			if series, values, ok := strings.Cut(strings.TrimSpace(line), "\t"); ok {
				test.Series = append(test.Series, promSeries{series, values})
			}
		}
		for i := range quietScrapes {
			test.wantNone("ALERTS", i)
		}
		firing := promQuery{Expr: `group by (alertname) (ALERTS{alertstate="firing"})`, At: scrapeTime(quietScrapes + faultScrapes - 1)}
		for alert := range strings.FieldsSeq(f.alerts) {
			tried[alert] = true
			firing.Want = append(firing.Want, promSample{fmt.Sprintf(`{alertname="Starling%s"}`, alert), 1})
		}
		test.Queries = append(test.Queries, firing)
		t.Run(f.name, test.run)
	}
	tried["NodesBroken"] = true
	t.Run("nodes-broken", checkBrokenNodesAlert)
	tried["BackupUnhealthy"], tried["BackupStopped"] = true, true
	t.Run("backup", checkBackupAlerts)
	page := textOf(t, "../docs/operate.md")
	for _, m := range regexp.MustCompile(`alert: Starling(\w+)`).FindAllStringSubmatch(textOf(t, monitoringDir+"alerts.yml"), -1) {
		if !tried[m[1]] || !strings.Contains(page, "`Starling"+m[1]+"`") {
			t.Errorf("%s needs a fault in recordedFaults, and a line in docs/operate.md", m[0])
		}
	}
}

// Only a lasting fault fires, and not the one that StarlingCacheFull reports.
func checkBrokenNodesAlert(t *testing.T) {
	test := promTest{Series: []promSeries{
		{`starling_nodes_broken{region="r1",role="machine",fault="disk_full"}`, "0 0 0 2+0x12 0"},
		{`starling_nodes_broken{region="r1",role="cache",fault="disk_full"}`, "1+0x16"},
		{`starling_nodes_broken{region="r1",role="worker",fault="stalled"}`, "_x12 1 1 1 1 stale"},
	}}
	const firing = `group by (role, fault) (ALERTS{alertname="StarlingNodesBroken",alertstate="firing"})`
	test.wantNone(firing, 10)
	test.Queries = append(test.Queries, promQuery{Expr: firing, At: scrapeTime(15), Want: []promSample{{`{role="machine",fault="disk_full"}`, 1}}})
	test.wantNone(firing, 16)
	test.run(t)
}

// A short fault does not fire, and an election neither fires nor ends an alert.
func checkBackupAlerts(t *testing.T) {
	test := promTest{Series: []promSeries{
		{`starling_object_store_healthy{region="broken",instance="a"}`, "1 1 1 0x20 stale"},
		{`starling_object_store_healthy{region="broken",instance="b"}`, "_x25 1 0x14 1x19"},
		{`starling_object_store_healthy{region="brief",instance="a"}`, "1x9 0x7 1 stale"},
		{`starling_object_store_healthy{region="brief",instance="b"}`, "_x21 0 1x39"},
		{`starling_object_store_healthy{region="stopped",instance="a"}`, "1x9 stale _x30 1x19"},
	}}
	const firing = `group by (alertname, region) (ALERTS{alertname=~"StarlingBackup.*",alertstate="firing"})`
	test.wantNone(firing, 20)
	test.Queries = append(test.Queries, promQuery{Expr: firing, At: scrapeTime(36), Want: []promSample{
		{`{alertname="StarlingBackupUnhealthy",region="broken"}`, 1}, {`{alertname="StarlingBackupStopped",region="stopped"}`, 1},
	}})
	test.wantNone(firing, 55)
	test.run(t)
}

// metricsIn finds the names of metrics in rules or a dashboard.
func metricsIn(text string) []string {
	return regexp.MustCompile(`\b(starling|go|process)_\w+`).FindAllString(text, -1)
}

// The parts of a file for `promtool test rules`.
type (
	promTest struct {
		Interval string       `json:"interval"`
		Series   []promSeries `json:"input_series"`
		Queries  []promQuery  `json:"promql_expr_test"`
	}
	promSeries struct {
		Series string `json:"series"`
		Values string `json:"values"`
	}
	promQuery struct {
		Expr string       `json:"expr"`
		At   string       `json:"eval_time"`
		Want []promSample `json:"exp_samples"`
	}
	promSample struct {
		Labels string  `json:"labels"`
		Value  float64 `json:"value"`
	}
)

func scrapeTime(n int) string { return (time.Duration(n) * scrapeEvery).String() }

func (p *promTest) wantNone(expr string, scrape int) {
	p.Queries = append(p.Queries, promQuery{Expr: expr, At: scrapeTime(scrape)})
}

func (p *promTest) run(t *testing.T) {
	rules, err := filepath.Abs(monitoringDir + "alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	p.Interval = scrapeTime(1)
	b, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": p.Interval, "tests": []*promTest{p}})
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, string(b), "test", "rules", "/dev/stdin")
}

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	program, err := exec.LookPath("promtool")
	if err != nil {
		program = "../bin/promtool"
		if _, err := os.Stat(program); err != nil {
			t.Skip("no promtool here: make test-slow gets it")
		}
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}
