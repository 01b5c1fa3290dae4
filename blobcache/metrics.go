package blobcache

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
)

// Metrics returns a collector of what a cache holds and has sent.
func Metrics(store Store, server *Server) prometheus.Collector {
	return metric.Readings(func(out metric.Out) {
		u := store.Usage()
		free := max(0, u.MaxBytes-u.UsedBytes)
		if u.Disk.Known {
			free = min(free, u.Disk.FreeBytes)
			out.Gauge("starling_cache_disk_free_bytes", "Free bytes on this cache's disk.", float64(u.Disk.FreeBytes))
		}
		for state, n := range map[string]int64{"pinned": u.PinnedBytes, "evictable": u.UsedBytes - u.PinnedBytes, "free": free} {
			out.Gauge("starling_cache_bytes", "This cache's capacity by state: pinned by artifacts in use, evictable, free.", float64(n), "state", state)
		}
		share, _ := u.fill()
		out.Gauge("starling_cache_fill_ratio", "How close this cache is to refusing chunks because of its size limit or disk space; 1 means full.", share)
		out.Gauge("starling_cache_max_bytes", "The setting cache.max_bytes.", float64(u.MaxBytes))
		out.Gauge("starling_cache_blobs", "Chunks and manifests in this cache.", float64(u.Blobs))
		out.Counter("starling_cache_lost_blobs_total", "Blobs found damaged or missing.", float64(u.Lost))
		out.Counter("starling_cache_refused_blobs_total", "Blobs rejected for lack of space.", float64(u.Refused))
		for _, t := range server.Traffic() {
			out.Counter("starling_cache_sent_bytes_total", "Chunk and manifest bytes sent by this cache, by the requester's region and role.",
				float64(t.Bytes), "peer_region", t.Region, "peer_role", string(t.Role))
		}
	})
}
