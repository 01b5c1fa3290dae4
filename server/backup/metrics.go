package backup

import "github.com/prometheus/client_golang/prometheus"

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
