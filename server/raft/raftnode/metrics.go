package raftnode

import (
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
)

// latencies are measured here, around hashicorp/raft: its own go to one sink for the whole process, which a build tag chooses.
type latencies struct{ commit, write, apply, heartbeat *prometheus.HistogramVec }

func newLatencies() latencies {
	l := latencies{
		commit:    metric.Latencies("starling_raft_commit_duration_seconds", "Time from submitting an entry to Raft until this leader applied it."),
		write:     metric.Latencies("starling_raft_write_duration_seconds", "Time to write entries to the log, with fsync."),
		apply:     metric.Latencies("starling_raft_apply_duration_seconds", "Time the state machine takes to apply an entry."),
		heartbeat: metric.Latencies("starling_raft_heartbeat_duration_seconds", "Round-trip time of this leader's heartbeats, by follower.", "peer"),
	}
	for _, h := range []*prometheus.HistogramVec{l.commit, l.write, l.apply} {
		h.WithLabelValues() // a rate needs the zero
	}
	return l
}

type timedFSM struct {
	raft.FSM
	took *prometheus.HistogramVec
}

func (f timedFSM) Apply(l *raft.Log) any {
	defer metric.Since(f.took, time.Now())
	return f.FSM.Apply(l)
}

type timedFiles struct {
	files
	took *prometheus.HistogramVec
}

func (f timedFiles) StoreLogs(in []*raft.Log) error {
	defer metric.Since(f.took, time.Now())
	return f.files.StoreLogs(in)
}

type timedTransport struct {
	*electoral
	took *prometheus.HistogramVec
}

func (t timedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	began := time.Now()
	err := t.electoral.AppendEntries(id, to, q, a)
	if err == nil && len(q.Entries) == 0 {
		metric.Since(t.took, began, string(id))
	}
	return err
}

// Metrics returns a collector of how this server's Raft does, and what it has on disk.
func (n *Node) Metrics() prometheus.Collector {
	return metric.Readings(func(out metric.Out) {
		out.All(n.took.commit, n.took.write, n.took.apply, n.took.heartbeat)
		s := n.Stats()
		out.Gauge("starling_raft_term", "Latest term known to this server; increases with each election.", float64(s.Term))
		out.Gauge("starling_raft_applied_index", "Index of the last entry this server passed to its state machine.", float64(s.AppliedIndex))
		out.Gauge("starling_raft_voters", "Voting servers in this region.", float64(s.Voters))
		out.Gauge("starling_raft_proposals_queued", "Proposals waiting for a log entry.", float64(s.Queued))
		if s.LastContact >= 0 {
			out.Gauge("starling_raft_last_contact_seconds", "Time since the last contact with a leader; 0 on the leader.", s.LastContact.Seconds())
		}
		n.readDisk(out)
	})
}

// readDisk leaves out what cannot be told; who keeps the disk logs that.
func (n *Node) readDisk(out metric.Out) {
	out.Flag("starling_disk_failed", "1 if a write or read failed: Raft has stopped and the process is exiting.", n.Err() != nil)
	if s, err := n.conf.space(n.conf.DataDir); err == nil {
		out.Gauge("starling_disk_free_bytes", "Free bytes on the disk that holds this server's Raft data.", float64(s.freeBytes))
		out.Gauge("starling_disk_reserve_bytes", "Free bytes below which this server gives up leadership.", float64(s.reserve(n.conf.DiskReserve)))
	}
	if info, err := os.Stat(filepath.Join(n.conf.DataDir, boltFile)); err == nil {
		out.Gauge("starling_raft_log_bytes", "Size of raft.db, which grows to its peak usage and is compacted at startup.", float64(info.Size()))
	}
	out.Gauge("starling_raft_log_free_bytes", "Bytes of raft.db in free pages, available for reuse.", float64(n.stores.bolt.Stats().FreePageN*os.Getpagesize()))
}
