// Package buildcache shares an app's build cache, the directory that builds see as /cache, between workers. It stores
// the directory as chunks in the region's caches.
//
// A Listing names every file and locates its content in packs: chunks of up to 4 MiB that small files share. Save packs
// the changes since the previous listing and reuses the other packs. Restore recreates the directory with its modes,
// symlinks and mtimes, which tools use to detect stale files. An Index, signed by a worker, binds a listing to its app.
//
// Package artifact instead chunks the content of all files in path order. That does not suit build caches: most of
// their files are named by hashes, so new files sort between all others, and each build would change every chunk.
//
// The parts: listing.go, index.go and plan.go do no I/O, except to store and fetch a listing; scan.go, save.go and
// restore.go work on disk. No goroutine outlives its call.
package buildcache
