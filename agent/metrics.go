package agent

import (
	"maps"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/agent/driver/native"
	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// sums is a set of counters by key. It is safe for concurrent use.
type sums[K comparable] struct {
	mu sync.Mutex
	of map[K]int64
}

func (s *sums[K]) add(name K, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[K]int64{}
	}
	s.of[name] += n
}

func (s *sums[K]) all() map[K]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.of)
}

// Metrics returns a Prometheus collector for this machine's apps. It never waits for the loop.
func (a *Agent) Metrics() prometheus.Collector {
	return metric.Readings(func(out metric.Out) {
		crashes := a.crashes.all()
		for _, m := range a.reports.latest() {
			if _, staged := starling.StagedApp(m.App); staged || m.Leaving || m.State == starling.MachineHealthy && m.Running.IsZero() {
				continue // a staged build, or an app that should not run here
			}
			out.Flag("starling_app_healthy", "1 if this machine runs the desired release and it is healthy.", m.State == starling.MachineHealthy, "app", m.App)
			out.Gauge("starling_app_state", "1 for the app's current state on this machine: fetching, staged, activating, healthy, failed.", 1, "app", m.App, "state", string(m.State))
			out.Counter("starling_app_crashes_total", "Number of times a release exited unexpectedly after being healthy.", float64(crashes[m.App]), "app", m.App)
			if d, ok := a.drivers.Load(m.App); ok {
				d.(*native.Driver).Requests().Export(out, m.App)
				for e, n := range d.(*native.Driver).ProxyErrorTotals() {
					out.Counter("starling_proxy_errors_total", "Errors that the app's proxies have returned themselves.", float64(n), "app", m.App, "kind", e.Kind, "status", e.Outcome)
				}
			}
		}
		fetched := a.fetched.all()
		for _, source := range []starling.SourceKind{starling.SourceCache, starling.SourceRack, starling.SourceZone, starling.SourceRegion, starling.SourceLocal} {
			out.Counter("starling_machine_fetched_bytes_total", "Artifact bytes received by this machine, by source.", float64(fetched[source]), "source", string(source))
		}
	})
}
