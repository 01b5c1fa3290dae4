package server

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/status"
)

// brokenMetrics exports the number of broken nodes.
type brokenMetrics struct{ nodes *prometheus.Desc }

func newBrokenMetrics() brokenMetrics {
	return brokenMetrics{prometheus.NewDesc("starling_nodes_broken",
		"Nodes in this region that are alive but cannot do their work, by role and fault; from the leader only.", []string{"role", "fault"}, nil)}
}

func (m brokenMetrics) collect(out chan<- prometheus.Metric, all []starling.BrokenNode) {
	type series struct {
		role  starling.Role
		fault starling.NodeFault
	}
	counts := map[series]int{}
	for _, role := range []starling.Role{starling.RoleMachine, starling.RoleWorker, starling.RoleCache} {
		counts[series{role, starling.FaultDiskFull}] = 0 // so that a sum by role is never empty
	}
	for _, n := range all {
		if !n.Fault.Known() { // nodes must not choose label values
			n.Fault = "other"
		}
		counts[series{n.Role, n.Fault}]++
	}
	for s, n := range counts {
		out <- prometheus.MustNewConstMetric(m.nodes, prometheus.GaugeValue, float64(n), string(s.role), string(s.fault))
	}
}

// censusMetrics exports what `starling status --check` is based on.
type censusMetrics struct{ machines, converged, rolling *prometheus.Desc }

func newCensusMetrics() censusMetrics {
	return censusMetrics{
		machines: prometheus.NewDesc("starling_app_machines",
			"An app's machines in all regions, by the release that they report: wanted, other or unknown; from the leader only.", []string{"app", "release"}, nil),
		rolling: prometheus.NewDesc("starling_app_rolling_out",
			"1 while a deployment of the app is rolling out, and otherwise no series; from the leader only.", []string{"app"}, nil),
		converged: prometheus.NewDesc("starling_app_converged",
			"1 if all of an app's machines are known to run the wanted release and are healthy; from the leader only.", []string{"app"}, nil),
	}
}

func (m censusMetrics) describe(out chan<- *prometheus.Desc) {
	out <- m.machines
	out <- m.converged
	out <- m.rolling
}

func (m censusMetrics) collect(out chan<- prometheus.Metric, v raftfsm.View, list *starling.AppStatusList) {
	for _, a := range slices.Concat(list.Apps, list.Deleted) {
		c, converged := a.Census, 0.0
		if c.Converged {
			converged = 1
		}
		out <- prometheus.MustNewConstMetric(m.converged, prometheus.GaugeValue, converged, a.Name)
		if g, ok := v.Goal(a.Name); ok {
			if d, ok := v.Deployment(g.Deployment); ok && d.Phase == starling.PhaseRollingOut {
				out <- prometheus.MustNewConstMetric(m.rolling, prometheus.GaugeValue, 1, a.Name)
			}
		}
		for release, n := range map[string]int{"wanted": c.Wanted, "other": c.Other, "unknown": c.Unknown} {
			out <- prometheus.MustNewConstMetric(m.machines, prometheus.GaugeValue, float64(n), a.Name, release)
		}
	}
}

// integrationMetrics show failing sinks and webhooks, and ingresses that have stopped polling.
type integrationMetrics struct{ sinks, webhooks, polls, jobs *prometheus.Desc }

func newIntegrationMetrics() integrationMetrics {
	return integrationMetrics{
		jobs: prometheus.NewDesc("starling_scheduled_job_failing",
			"1 if the last run of an app's scheduled job failed, was missed or is lost; from the leader of the app's home only.", []string{"app", "scheduled_job"}, nil),
		sinks: prometheus.NewDesc("starling_sink_failing_apps",
			"Apps whose last notification failed, by sink; from the leader only.", []string{"sink"}, nil),
		webhooks: prometheus.NewDesc("starling_webhook_failing_apps",
			"Apps whose last push could not be submitted, by webhook; from the leader only.", []string{"webhook"}, nil),
		polls: prometheus.NewDesc("starling_ingress_poll_age_seconds",
			"Time since an ingress last fetched its routes from this region; from the leader only.", []string{"ingress"}, nil),
	}
}

func (m integrationMetrics) describe(out chan<- *prometheus.Desc) {
	out <- m.sinks
	out <- m.webhooks
	out <- m.polls
	out <- m.jobs
}

func (m integrationMetrics) collect(out chan<- prometheus.Metric, s *Server) {
	for name, age := range s.AppIO.IngressPolls().Ages(s.Replica.StateTime()) {
		out <- prometheus.MustNewConstMetric(m.polls, prometheus.GaugeValue, age.Seconds(), name)
	}
	for _, run := range s.Schedules.LastRuns() {
		failing := 0.0
		if run.State.Bad() {
			failing = 1
		}
		out <- prometheus.MustNewConstMetric(m.jobs, prometheus.GaugeValue, failing, run.App, run.Job)
	}
	for name, apps := range s.Sinks.FailingApps() {
		out <- prometheus.MustNewConstMetric(m.sinks, prometheus.GaugeValue, float64(apps), name)
	}
	for name, apps := range s.Pushes.FailingApps() {
		out <- prometheus.MustNewConstMetric(m.webhooks, prometheus.GaugeValue, float64(apps), name)
	}
}

// linkMetrics exports the links into this region. Only the receiving
// region's leader does so, which gives one series per pair and direction.
type linkMetrics struct {
	rtt, loss, throughput, connections, active *prometheus.Desc
}

func newLinkMetrics() linkMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+"; from the leader only.", []string{"peer_region"}, nil)
	}
	return linkMetrics{
		rtt:         desc("starling_link_round_trip_seconds", "Mean round-trip time between this region's caches and another region's"),
		loss:        desc("starling_link_loss_ratio", "Fraction of packets lost on the link from another region"),
		throughput:  desc("starling_link_throughput_bytes_per_second", "Rate of the current or last sustained transfer from another region, 0 before the first"),
		connections: desc("starling_link_connections", "Connections over which this region's caches fetch from another region"),
		active:      desc("starling_link_active", "1 while this region's caches are fetching from another region"),
	}
}

func (m linkMetrics) describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.rtt, m.loss, m.throughput, m.connections, m.active} {
		out <- d
	}
}

func (m linkMetrics) collect(out chan<- prometheus.Metric, links []starling.RegionLink) {
	for _, l := range links {
		gauge := func(d *prometheus.Desc, v float64) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, l.From)
		}
		if l.RTTMS > 0 {
			gauge(m.rtt, l.RTTMS/1000)
			gauge(m.loss, l.Loss)
		}
		gauge(m.throughput, float64(l.BytesPerSecond))
		gauge(m.connections, float64(l.Connections))
		active := 0.0
		if l.Active {
			active = 1
		}
		gauge(m.active, active)
	}
}

// trafficMetrics exports the request counts of this region's proxies.
type trafficMetrics struct{ requests, errors, latency, machines, noData *prometheus.Desc }

func newTrafficMetrics() trafficMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+", in this region; from the leader only.", append([]string{"app"}, labels...), nil)
	}
	return trafficMetrics{
		requests: desc("starling_traffic_requests", "HTTP requests to a release in the last minute", "deployment"),
		errors:   desc("starling_traffic_errors", "Failed HTTP requests to a release in the last minute", "deployment"),
		latency:  desc("starling_traffic_latency_seconds", "Latency of a release's successful requests in the last minute", "deployment", "percentile"),
		machines: desc("starling_traffic_machines", "Machines that run a release and count its requests", "deployment"),
		noData:   desc("starling_traffic_machines_without_data", "Live machines of an app with the HTTP proxy that report no request counts"),
	}
}

func (m trafficMetrics) describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.requests, m.errors, m.latency, m.machines, m.noData} {
		out <- d
	}
}

func (m trafficMetrics) collect(out chan<- prometheus.Metric, t *replica.Term, v raftfsm.View) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for _, app := range v.Apps() {
		g, ok := v.Goal(app.Name)
		if !ok || !g.Deploy.HasHTTPProxy() || v.PrivacyKey(app.Name) != "" { // anyone may read metrics
			continue
		}
		fleet := t.State.Cells.Count(g.In(t.State.Conf.Region), t.Now())
		gauge(m.noData, float64(status.MachinesWithoutTraffic(fleet.Counts.Target, fleet.Traffic.All())), g.App)
		for _, r := range fleet.Traffic.All() {
			id := strings.ToValidUTF8(r.Deployment, "?")
			gauge(m.machines, float64(r.Machines), g.App, id)
			gauge(m.requests, float64(r.Recent.AsLogged().Requests), g.App, id)
			gauge(m.errors, float64(r.Recent.AsLogged().Errors), g.App, id)
			if r.Recent.Timed() > 0 {
				gauge(m.latency, r.Recent.Quantile(0.5).Seconds(), g.App, id, "50")
				gauge(m.latency, r.Recent.Quantile(0.99).Seconds(), g.App, id, "99")
			}
		}
	}
}

// outcomes holds the duration and byte metrics of finished deployments.
type outcomes struct {
	took  *prometheus.HistogramVec
	moved *prometheus.CounterVec
}

func newOutcomes() outcomes {
	o := outcomes{
		took:  metric.Durations("starling_deployment_stage_duration_seconds", "Time spent in each stage, and in total, by deployments that succeeded under this leader.", "stage"),
		moved: metric.Counts("starling_deployment_bytes_total", "Bytes transferred for deployments that finished under this leader, by way: upload, wan, cache, peer, local.", "way"),
	}
	o.add(&starling.Deployment{}) // rate() needs series that start at zero
	return o
}

// add records a finished deployment. Skipped stages are omitted.
func (o outcomes) add(d *starling.Deployment) {
	t, b := &d.Timings, &d.Bytes
	for stage, ms := range map[starling.Phase]int64{
		starling.PhaseQueued: t.QueuedMS, starling.PhaseBuilding: t.BuildMS, starling.PhaseReplicating: t.ReplicateMS,
		starling.PhaseStaging: t.StageMS, starling.PhaseRollingOut: t.RolloutMS, "total": t.TotalMS,
	} {
		if h := o.took.WithLabelValues(string(stage)); ms > 0 && d.Phase == starling.PhaseSucceeded {
			h.Observe(float64(ms) / 1000)
		}
	}
	for way, n := range map[string]int64{"upload": b.New, "wan": b.WAN, "cache": b.CacheOut, "peer": b.Peer, "local": b.Local} {
		o.moved.WithLabelValues(way).Add(float64(max(0, n)))
	}
}
