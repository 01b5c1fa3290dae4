// Package blobcache stores chunks and signed manifests, and serves and fetches them over
// a small binary protocol.
//
// A Store keeps blobs on disk or in memory. A Server serves a Store, or any Source,
// to peers whose identity is verified; a Client fetches and uploads; a Region uses
// all caches of a region as one. Package replicator brings what the region's servers want
// to this cache: about one copy of a chunk crosses each link between regions.
//
// Chunks are checked against their digest when they come in, when they are first
// read after a start, and by whoever receives them. Manifests are checked by
// signature, by whoever receives them.
//
// The parts:
//
//   - wire.go: the protocol. client.go, fetch.go, server.go: its two ends. plain.go: requests that only 0.7.0 sends.
//   - stripe.go: pipelined requests, for the stripes of trees. sendstream.go: sending a chunk block by block.
//   - compress.go: chunks as zstd frames. encoded.go: uploads that a client has encoded itself.
//   - turns.go, urgency.go: whose chunk is sent next. admission.go: when it starts. limit.go, egress.go: how fast, and a cache's
//     part of what the region may send. busy.go: when peers are told to come back.
//   - patch.go, patcher.go: chunks as patches of older ones (package delta). upload.go: the same on the way to a cache.
//   - manifestclient.go, manifestserver.go, manifestupload.go, manifestpatch.go: manifests, compressed or as patches.
//   - destinations.go: a send queue for each region.
//   - region.go: which caches are responsible for which chunk. drop.go: deleting from all of them.
//   - diskstore.go, diskchunk.go, diskload.go, index.go, barrier.go: blobs on disk. memstore.go: in memory.
//   - evict.go, resize.go: removing blobs for space. scrub.go: checking all of them.
//   - room.go: when a cache is full. metrics.go: what Prometheus is told.
//
// Long-lived goroutines: Serve has one for each stream.
package blobcache
