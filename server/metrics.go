package server

import (
	"errors"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// metrics tells prometheus how the deployments homed here are doing.
type metrics struct {
	agents               *prometheus.Desc
	s                    *Server
	registry             prometheus.Registerer // nil: none
	ended                *prometheus.CounterVec
	enrolments, renewals *prometheus.CounterVec
	oldest               *prometheus.Desc
	phases               *prometheus.Desc
	leader               *prometheus.Desc
	spare                *prometheus.Desc
	level                *prometheus.Desc
	history              *prometheus.Desc
	cells                *prometheus.Desc
	machines             *prometheus.Desc
	reports              *prometheus.Desc
	silence              *prometheus.Desc
	ailing               *prometheus.Desc
	absent, seen         *prometheus.Desc
	outcomes             outcomes
	links                linkMetrics
	broken               brokenMetrics
	census               censusMetrics
	traffic              trafficMetrics
	integrations         integrationMetrics
}

func newMetrics(s *Server, registry prometheus.Registerer) *metrics {
	m := &metrics{
		s: s, registry: registry, outcomes: newOutcomes(), links: newLinkMetrics(), census: newCensusMetrics(), traffic: newTrafficMetrics(),
		broken: newBrokenMetrics(), integrations: newIntegrationMetrics(),
		absent: prometheus.NewDesc("starling_machines_absent",
			"Missing machines, excluding those that are drained or still joining; from the leader only.", nil, nil),
		seen: prometheus.NewDesc("starling_region_seen",
			"1 if another region is reachable, excluding regions that were taken over; from the leader only.", []string{"peer_region"}, nil),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "starling_deployments_ended_total",
			Help: "Deployments that finished while this server was the leader, by terminal phase.",
		}, []string{"phase"}),
		enrolments: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "starling_enrolments_total",
			Help: "Machine enrolment requests to this server, by result: enrolled, busy, refused, failed.",
		}, []string{"result"}),
		renewals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "starling_renewals_total",
			Help: "Machine certificate renewal requests to this server, by result: renewed, refused, failed.",
		}, []string{"result"}),
		oldest: prometheus.NewDesc("starling_oldest_nonterminal_seconds",
			"Age of the oldest unfinished deployment homed in this region; 0 if there is none.", nil, nil),
		phases: prometheus.NewDesc("starling_deployments",
			"Unfinished deployments homed in this region, by phase.", []string{"phase"}, nil),
		leader: prometheus.NewDesc("starling_leader", "1 if this server is the leader of its region.", nil, nil),
		spare: prometheus.NewDesc("starling_server_failure_tolerance",
			"Servers this region can lose without losing quorum; from the leader only.", nil, nil),
		level: prometheus.NewDesc("starling_level_in_use",
			"Command level that every server in this region must support.", nil, nil),
		history: prometheus.NewDesc("starling_deployments_kept",
			"Finished deployments retained in this region, by home region and location: record or archive.", []string{"home", "where"}, nil),
		cells: prometheus.NewDesc("starling_cells",
			"Machine cells in this region, by state: heard, or silent for 10 s; from the leader only.", []string{"state"}, nil),
		machines: prometheus.NewDesc("starling_machines",
			"Machines in cells, by reported state: alive or missing; from the leader only.", []string{"state"}, nil),
		reports: prometheus.NewDesc("starling_cell_reports_total",
			"Cell reports accepted by this leader in its term; from the leader only.", nil, nil),
		silence: prometheus.NewDesc("starling_cell_silence_seconds",
			"Longest time since any cell last reported; from the leader only.", nil, nil),
	}
	m.agents = prometheus.NewDesc("starling_agents", "Live agents in this region, by version; from the leader only.", []string{"version"}, nil)
	m.ailing = prometheus.NewDesc("starling_ailing_machines",
		"Machines in this region where an app is unhealthy after a successful deployment, by app; from the leader only.", []string{"app"}, nil)
	for _, p := range []starling.Phase{starling.PhaseSucceeded, starling.PhaseFailed, starling.PhaseCancelled} {
		m.ended.WithLabelValues(string(p))
	}
	return m
}

func (m *metrics) close() {
	if m.registry != nil {
		m.registry.Unregister(m)
	}
}

// committed counts a deployment that a command has just ended.
func (m *metrics) committed(c *raftfsm.Command, r *raftfsm.Result) {
	if r.Err == nil && r.Deployment != nil && r.Deployment.Phase.Terminal() && !r.Deployment.IsBuild() && c.Type != raftfsm.TypeSubmit {
		m.ended.WithLabelValues(string(r.Deployment.Phase)).Inc()
		m.outcomes.add(r.Deployment)
	}
}

// enrolled counts a machine that came to enrol.
func (m *metrics) enrolled(err error) { m.enrolments.WithLabelValues(outcome(err, "enrolled")).Inc() }

// renewed counts a machine that came for a new certificate.
func (m *metrics) renewed(err error) { m.renewals.WithLabelValues(outcome(err, "renewed")).Inc() }

func outcome(err error, well string) string {
	var busy *starling.BusyError
	switch {
	case err == nil:
		return well
	case errors.As(err, &busy):
		return "busy"
	case rpc.ProblemOf(err).Status < http.StatusInternalServerError:
		return "refused"
	}
	return "failed"
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	m.ended.Describe(out)
	m.enrolments.Describe(out)
	m.renewals.Describe(out)
	out <- m.oldest
	out <- m.phases
	out <- m.leader
	out <- m.spare
	out <- m.level
	out <- m.history
	out <- m.cells
	out <- m.machines
	out <- m.reports
	out <- m.silence
	out <- m.ailing
	out <- m.absent
	out <- m.broken.nodes
	out <- m.agents
	out <- m.seen
	m.census.describe(out)
	m.traffic.describe(out)
	m.integrations.describe(out)
	m.links.describe(out)
	m.outcomes.took.Describe(out)
	m.outcomes.moved.Describe(out)
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	for version, n := range m.s.Fleet.AgentVersions() {
		out <- prometheus.MustNewConstMetric(m.agents, prometheus.GaugeValue, float64(n), strings.ToValidUTF8(version, "?"))
	}
	m.ended.Collect(out)
	m.enrolments.Collect(out)
	m.renewals.Collect(out)
	m.outcomes.took.Collect(out)
	m.outcomes.moved.Collect(out)
	counts := map[starling.Phase]int{
		starling.PhaseQueued: 0, starling.PhaseBuilding: 0, starling.PhaseReplicating: 0,
		starling.PhaseStaging: 0, starling.PhaseAwaitingApproval: 0, starling.PhaseRollingOut: 0,
	}
	now, age := m.s.cfg.Now(), 0.0
	t := m.s.Replica.LeaderTerm()
	if t != nil {
		now = t.Now() // by which deployments are stamped
	}
	v := m.s.cfg.FSM.View()
	for _, d := range v.Active() {
		if d.IsBuild() {
			continue
		}
		counts[d.Phase]++
		age = max(age, now.Sub(d.CreatedAt).Seconds())
	}
	for p, n := range counts {
		out <- prometheus.MustNewConstMetric(m.phases, prometheus.GaugeValue, float64(n), string(p))
	}
	out <- prometheus.MustNewConstMetric(m.oldest, prometheus.GaugeValue, age)
	out <- prometheus.MustNewConstMetric(m.level, prometheus.GaugeValue, float64(v.Level()))
	for _, name := range v.Homes() {
		h := v.HistoryOf(name)
		out <- prometheus.MustNewConstMetric(m.history, prometheus.GaugeValue, float64(h.Ended), name, "record")
		out <- prometheus.MustNewConstMetric(m.history, prometheus.GaugeValue, float64(h.Archived), name, "archive")
	}
	leads := 0.0
	if t != nil {
		leads = 1
		if t.State.Informed(m.s.Replica.OtherRegions(v), now) { // before that, all would appear missing
			m.collectCells(out, t.State.Cells.Sums(now))
			m.collectAbsent(out, t, v)
		}
		m.broken.collect(out, t.State.BrokenNodes(now))
		m.census.collect(out, v, m.s.Status.LastStatuses())
		m.traffic.collect(out, t, v)
		m.integrations.collect(out, m.s)
		m.links.collect(out, t.State.Caches.Links(m.s.cfg.Region, now))
		for _, a := range t.State.OwnAilments(v, now) {
			out <- prometheus.MustNewConstMetric(m.ailing, prometheus.GaugeValue, float64(a.Machines), a.App)
		}
	}
	out <- prometheus.MustNewConstMetric(m.leader, prometheus.GaugeValue, leads)
	if h, err := m.s.cfg.Raft.Health(); err == nil { // else it does not lead
		out <- prometheus.MustNewConstMetric(m.spare, prometheus.GaugeValue, float64(h.FailureTolerance))
	}
}

func (m *metrics) collectCells(out chan<- prometheus.Metric, s cells.Sums) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(m.cells, float64(s.Cells-s.Silent), "heard")
	gauge(m.cells, float64(s.Silent), "silent")
	gauge(m.machines, float64(s.Alive), "alive")
	gauge(m.machines, float64(s.Machines-s.Alive), "missing")
	gauge(m.silence, s.Oldest.Seconds())
	out <- prometheus.MustNewConstMetric(m.reports, prometheus.CounterValue, float64(s.Heard))
}

// collectAbsent tells which machines and regions a leader does not hear.
func (m *metrics) collectAbsent(out chan<- prometheus.Metric, t *replica.Term, v raftfsm.View) {
	if names, known := t.State.Cells.Absent(t.Now()); known {
		out <- prometheus.MustNewConstMetric(m.absent, prometheus.GaugeValue, float64(len(names)))
	}
	for _, name := range m.s.Replica.OtherRegions(v) {
		seen := 0.0
		if st, _ := t.State.Dirs.Status(name, t.Now()); st.Seen {
			seen = 1
		}
		if !v.Lost(name) {
			out <- prometheus.MustNewConstMetric(m.seen, prometheus.GaugeValue, seen, name)
		}
	}
}
