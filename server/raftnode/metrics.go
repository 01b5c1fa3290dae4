package raftnode

import (
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/metric"
)

// latencies are measured here, around hashicorp/raft: its own go to one sink for the whole process, which a build tag chooses.
type latencies struct{ commit, write, apply, heartbeat *prometheus.HistogramVec }

func newLatencies() latencies {
	l := latencies{
		commit:    metric.Latencies("starling_raft_commit_duration_seconds", "Time from handing an entry to Raft until this leader had applied it."),
		write:     metric.Latencies("starling_raft_write_duration_seconds", "Time to write entries to the log, with fsync."),
		apply:     metric.Latencies("starling_raft_apply_duration_seconds", "Time of the state machine for an entry."),
		heartbeat: metric.Latencies("starling_raft_heartbeat_duration_seconds", "Round trip of this leader's heartbeats, by follower.", "peer"),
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
		out.Gauge("starling_raft_term", "Newest term that this server knows of; it grows with each election.", float64(s.Term))
		out.Gauge("starling_raft_applied_index", "Last entry that this server has given to its state machine.", float64(s.AppliedIndex))
		out.Gauge("starling_raft_voters", "Servers of this region that vote.", float64(s.Voters))
		out.Gauge("starling_raft_proposals_queued", "Proposals that wait for an entry.", float64(s.Queued))
		if s.LastContact >= 0 {
			out.Gauge("starling_raft_last_contact_seconds", "Since a leader was heard; 0 on the leader.", s.LastContact.Seconds())
		}
		n.readDisk(out)
	})
}

// readDisk leaves out what cannot be told; who keeps the disk logs that.
func (n *Node) readDisk(out metric.Out) {
	out.Flag("starling_disk_failed", "1 if a write or a read failed: Raft has stopped and the process ends.", n.Err() != nil)
	if s, err := n.conf.space(n.conf.DataDir); err == nil {
		out.Gauge("starling_disk_free_bytes", "Bytes that are free on the disk of this server's Raft.", float64(s.freeBytes))
		out.Gauge("starling_disk_reserve_bytes", "Free bytes below which this server lets another one lead.", float64(s.reserve(n.conf.DiskReserve)))
	}
	if info, err := os.Stat(filepath.Join(n.conf.DataDir, boltFile)); err == nil {
		out.Gauge("starling_raft_log_bytes", "Size of raft.db, which grows to its largest use and is made smaller at a start.", float64(info.Size()))
	}
	out.Gauge("starling_raft_log_free_bytes", "Bytes of raft.db in free pages, which are used again.", float64(n.stores.bolt.Stats().FreePageN*os.Getpagesize()))
}
