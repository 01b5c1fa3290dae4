// Package blobcache stores chunks and signed manifests, serves and fetches them over
// a small binary protocol, and replicates them among the caches of a region and
// between regions.
//
// A Store keeps blobs on disk or in memory. A Server serves a Store, or any Source,
// to peers whose identity is verified; a Client fetches and uploads; a Region uses
// all caches of a region as one. A Replicator brings what the region's servers want
// to this cache: about one copy of a chunk crosses each link between regions.
//
// Chunks are checked against their digest when they come in, when they are first
// read after a start, and by whoever receives them. Manifests are checked by
// signature, by whoever receives them.
//
// The parts:
//
//   - wire.go: the protocol. client.go, fetch.go, server.go: its two ends. elders.go: peers of the first release.
//   - compress.go: chunks as zstd frames.
//   - turns.go, urgency.go: whose chunk is sent next. admission.go: when it starts. limit.go, egress.go: how fast, and a cache's
//     part of what the region may send. busy.go: when peers are told to come back.
//   - patch.go, patcher.go: chunks as patches of older ones (package delta). upload.go: the same on the way to a cache.
//   - replicator.go, plan.go, pull.go, job.go, report.go: what this cache is to hold, and getting it.
//     draft.go: the same for builds under way, ahead of their manifest.
//     wan.go: which other region is asked for a chunk. offers.go: what regions that are still fetching hold.
//     remote.go: measurements and the request window of each path. destinations.go: a send queue for each region.
//   - region.go: which caches are responsible for which chunk. drop.go: deleting from all of them.
//   - diskstore.go, diskchunk.go, diskload.go, index.go, barrier.go: blobs on disk. memstore.go: in memory.
//   - room.go: when a cache is full. metrics.go: what Prometheus is told.
//
// Long-lived goroutines: Serve has one for each stream; a Replicator has its loop, which owns the
// jobs, one that waits for the servers' wants, and one for each pull and poll in flight.
package blobcache
