// Package buildcache carries the folder that builds of an app see as /cache from worker to worker, as chunks
// in the caches of the region.
//
// A Listing has all files, and where their content lies: in packs of up to 4 MiB, which many small files share. Save
// packs what has changed since the listing before and leaves the other packs as they are; Restore lays everything out
// again, with modes, links and times of change, by which tools tell what is fresh or old. An Index, which a worker
// signs, binds a listing to its app.
//
// Artifacts (package artifact) are cut otherwise, by the content of all files in the order of their paths. Tools name
// most files of their caches by hashes, so new ones fall between all others, and each build would change every chunk.
//
// The parts: listing.go, index.go and plan.go do no I/O, but for storing and fetching a listing; scan.go, save.go and
// restore.go work on disk. No goroutine outlives its call.
package buildcache
