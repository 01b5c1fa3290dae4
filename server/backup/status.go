package backup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// report is an immutable copy of the scheduler's progress. The backlog is counted when it is asked for, so that it
// stays correct while the scheduler waits for the store.
type report struct {
	status         starling.ObjectStoreStatus // without counts
	complete, lost map[starling.Digest]bool

	saved    *savedState   // nil: there is no snapshot
	interval time.Duration // within which a change should be saved
	now      func() time.Time
	secret   func() ([]byte, error)
}

func (s *scheduler) report() *report {
	r := &report{status: starling.ObjectStoreStatus{URL: s.URL}, complete: map[starling.Digest]bool{}, lost: map[starling.Digest]bool{}}
	r.saved, r.interval, r.status.CheckedAt = s.saved, s.SnapshotEvery, s.checkedAt
	r.now, r.secret = s.now, s.secret
	if s.Differential {
		r.interval = changesEvery
	}
	var readErr error
	if s.w != nil {
		r.status.Listed, r.status.Directory = true, string(s.w.dir)
		if s.saved != nil {
			r.status.LastSnapshot = s.saved.snapshot.Time()
			r.status.Incomplete = len(slices.DeleteFunc(slices.Clone(s.saved.needed), s.w.has))
		}
		for _, x := range s.current().wants {
			switch err := s.unreadable[x.digest].err; {
			case s.w.has(x.digest):
				r.complete[x.digest] = true
			case s.lost(x.digest):
				r.lost[x.digest] = true
			case err != nil:
				readErr = fmt.Errorf("cannot read an artifact: %w", err)
			}
		}
	}
	var texts []string
	for _, err := range []error{s.open.err, s.discover.err, s.transfer.err, readErr, s.save.err,
		s.expiry.err, s.cleaning.err, s.verify.err, s.sample.err, s.audit.err} {
		if err != nil {
			texts = append(texts, fmt.Sprintf("%.500s", err))
		}
	}
	r.status.Error = digests.ReplaceAllString(strings.Join(texts, "; "), "…")
	return r
}

// digests matches the digests in keys. Every viewer can read the status, and an artifact may be a private app's.
var digests = regexp.MustCompile("[0-9a-f]{64}")

// stored returns the wanted artifacts that caches can read from the store, or nil if that is not known.
func (s *scheduler) stored() map[starling.Digest]bool {
	if s.w == nil {
		return nil
	}
	stored := map[starling.Digest]bool{}
	for _, x := range s.current().wants {
		if s.w.has(x.digest) || s.elsewhere[x.digest] {
			stored[x.digest] = true
		}
	}
	for _, x := range s.current().foreign {
		if s.w.has(x.digest) {
			stored[x.digest] = true
		}
	}
	return stored
}

func (r *report) count(wants []want) *starling.ObjectStoreStatus {
	status := r.status
	for _, x := range wants {
		switch {
		case !status.Listed:
		case r.complete[x.digest]:
			status.Stored++
		case !r.lost[x.digest]:
			status.Backlog++
			status.BacklogBytes += x.bytes
		case x.release:
			status.Unavailable++
		}
	}
	return &status
}

// judge completes the status with what a restore would lose now.
func (r *report) judge(current func() state, problems []starling.ObjectStoreProblem) *starling.ObjectStoreStatus {
	status := r.count(current().wants)
	if len(problems) > 0 {
		status.Problems = &problems
	}
	if r.saved == nil {
		return status
	}
	at := r.now() // before the state is read
	status.RestorableUntil = time.UnixMilli(r.saved.until.Load()).UTC()
	if r.saved.holds(current()) {
		status.RestorableUntil = at.UTC()
	}
	unsaved := max(0, at.Sub(status.RestorableUntil))
	status.UnsavedMS = unsaved.Milliseconds()
	working := status.Listed && status.Error == "" && len(problems) == 0
	restorable := status.Incomplete == 0 && r.saved.hasKey(r.secret)
	status.Healthy = working && restorable && unsaved < r.interval+overdueAfter
	return status
}

// Status returns nil unless this server leads and has a store.
func (s *Service) Status() *starling.ObjectStoreStatus {
	if r := s.report.Load(); r != nil {
		return r.judge(s.states.current, s.problems())
	}
	return nil
}

// Warnings lists the reasons why the store may be out of date.
func (s *Service) Warnings() (out []starling.Warning) {
	warn := func(text, hint string) {
		out = append(out, starling.Warning{Kind: starling.WarningObjectStore, Subject: s.replica.Name, Text: text, Hint: hint})
	}
	fence := s.replica.View().StoreFence()
	if s.cfg.Bucket == nil && fence.Directory != "" && s.replica.Now().Sub(time.Unix(fence.UnixTime, 0)) < warnUnusedWithin {
		warn("the region has used an object store, but server "+s.replica.Name+" has none and copies nothing",
			"add the object_store block to every server; if you removed it on purpose, this warning ends after 7 days")
	}
	status := s.Status()
	if status == nil {
		return out
	}
	for _, p := range s.problems() {
		out = append(out, starling.Warning{Kind: starling.WarningObjectStore, Subject: p.Node, Text: "object store: " + p.Text, Hint: p.Hint})
	}
	if status.Error != "" {
		warn("object store: "+status.Error, "deployments continue; check the store and the object_store block of server "+s.replica.Name)
	}
	if status.Unavailable > 0 {
		warn(fmt.Sprintf("object store: releases that cannot be copied because the caches lack their files: %d", status.Unavailable),
			"`starling app releases APP` shows which")
	}
	return out
}

// Metrics exports Status.
func (s *Service) Metrics() prometheus.Collector {
	return prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		status := s.Status()
		if status == nil {
			return
		}
		gauge := func(name, help string, value int64) {
			out <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help+"; from the leader only.", nil, nil), prometheus.GaugeValue, float64(value))
		}
		gauge("starling_object_store_failing", "1 while an operation on the object store fails", int64(min(1, len(status.Error))))
		gauge("starling_object_store_healthy", "1 while the backup is current and nothing is known that would make a restore fail",
			map[bool]int64{true: 1}[status.Healthy])
		if !status.RestorableUntil.IsZero() {
			gauge("starling_object_store_unsaved_seconds", "Period whose changes a restore would lose", status.UnsavedMS/1000)
		}
		if status.Listed {
			gauge("starling_object_store_backlog_artifacts", "Artifacts still to be copied to the object store", int64(status.Backlog))
			gauge("starling_object_store_backlog_bytes", "Total size of the artifacts still to be copied", status.BacklogBytes)
			gauge("starling_object_store_last_snapshot_timestamp_seconds", "Time of the newest stored snapshot, 0 before the first", max(0, status.LastSnapshot.Unix()))
		}
	})
}
