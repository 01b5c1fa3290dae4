// Package neighbours holds what the other regions last told a leader about themselves. It reads no clock and does no I/O.
//
//   - directory.go: their servers and caches, and whether they answer. problems.go: their ailments and warnings.
//   - sources.go: which of them can serve an artifact. drafts.go: their unfinished builds.
package neighbours
