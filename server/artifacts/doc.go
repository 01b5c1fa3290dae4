// Package artifacts registers, reads and deletes a region's artifacts. Their records are in the replicated state,
// and their manifests and chunks in the caches.
//
//   - store.go: the Store. artifacts.go: pushing and reading. attestations.go: the provenance of builds.
//   - remoteblobs.go: files of apps that exclude this region. sweep.go: freeing the caches after a deletion.
//   - chunklists.go: the chunks of recently used artifacts, for plans.
//
// It has no goroutines: the leader calls Sweep periodically.
package artifacts
