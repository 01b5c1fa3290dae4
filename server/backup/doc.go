// Package backup copies a region's artifacts and snapshots to the object store, and deletes what is no longer needed.
// One goroutine of the leader does all of it, in short steps, so that no job delays the others for long.
//
//   - wanted.go: what to store. inventory.go: what is stored, and what is garbage. Neither does I/O.
//   - writer.go: opening the directory. upload.go, snapshots.go, collect.go, verify.go, audit.go: the jobs.
//   - schedule.go: when each job runs. saving.go: when a snapshot is due.
//   - service.go: the leader's loop. status.go: progress.
//   - problems.go: unsaved keys, and the reports of servers and caches.
//
// Safety depends neither on clocks nor on conditional writes, only on listings that include completed writes:
//
//  1. A writer advances raftfsm.StoreFence before it lists the directory. Earlier writers can then commit nothing.
//  2. Chunks and indexes are deleted only after their list is committed in the fence. Later writers ignore those
//     objects, and upload them under new keys if they are needed again.
//  3. A snapshot is written only after its pins are stored and the fence has advanced, so later writers see the pins.
package backup
