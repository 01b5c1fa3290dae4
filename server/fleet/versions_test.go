package fleet_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAgentsAreCountedByVersion(t *testing.T) {
	registry := prometheus.NewRegistry()
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Metrics, c.Versions = registry, func() map[string]string { return map[string]string{"s1": "2"} }
	}, servertest.MachineNodes("us", 4)...)
	term := b.Elect()
	b.Look(term)
	b.Look(term)
	for _, r := range b.CellReports() {
		r.Versions = map[string]int{"1": 1, "2": 2} // the fourth machine announces none
		if _, _, err := term.State.CellReport(b.FSM.View(), r, term.Now()); err != nil {
			t.Fatal(err)
		}
	}
	const want = `starling_agents{version="1"} 1
starling_agents{version="2"} 3
starling_agents{version="unknown"} 1`
	if got := metricText(t, registry, "starling_agents"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
