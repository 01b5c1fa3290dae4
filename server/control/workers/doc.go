// Package workers holds what a leader knows of its region's workers, and chooses which of them gets which job. It reads
// no clock and does no I/O.
//
//   - board.go: which workers work, and which have failed a job. dockerfiles.go: which of them build Dockerfiles.
//   - leasequeue.go: the requests for jobs. jobline.go: the order of jobs.
//   - warmth.go chooses the worker for an ordinary build: one that has built the app. choice.go does so where cordons,
//     build.workers, Dockerfiles or earlier failures restrict it.
//   - heartbeats.go, hookboard.go: the leases of builds and hooks. buildcaches.go: each app's newest saved build cache.
package workers
