// Package replicator copies to one cache its share of the artifacts that the region's servers want cached,
// and reports its progress to them.
//
// Rendezvous hashing assigns each chunk to some of the region's caches. The first of them fetches the chunk from
// another region and the others fetch it from the first, so about one copy enters each region.
// Package blobcache provides the store and the protocol.
//
// The parts:
//
//   - replicator.go: the event loop. schedule.go: what starts next. job.go: the state of one wanted artifact.
//   - plan.go: computes this cache's share and finds the missing chunks. pull.go: fetches one chunk.
//   - draft.go: prefetches the chunks of a running build, before it has a manifest.
//   - wan.go: chooses the region to ask for a chunk. offers.go: polls regions that are still fetching.
//   - remote.go: measurements and the request window of the path from each region.
//   - report.go: reports to the servers. traces.go: tracing spans.
//
// Goroutines, all of which [Replicator.Run] waits for: the loop, which owns the jobs, one that long-polls the
// servers for the wanted artifacts, and one for each plan, pull, poll and report in flight.
package replicator
