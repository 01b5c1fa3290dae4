// Package placement decides which artifacts a region's caches are to hold, and when they do. It reads no clock and does no I/O.
//
//   - claims.go: the reasons to hold an artifact. regions.go: which regions need it. wants.go: the list that caches poll.
//   - drafts.go: uploads of unfinished builds, which other regions fetch early. objectstore.go: what the object store has.
//   - caches.go: the caches' reports. brokencaches.go: those that are not awaited. copies.go: their arrivals and failures.
//     links.go: their measurements of the links from other regions.
//   - coverage.go: whether the working caches hold an artifact. placer.go: marks it as placed, or lost.
package placement
