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

import "time"

// Bounds of the writer.
const (
	requestsInFlight = 8
	chunksPerStep    = 64
	deletionsPerStep = 256
	sourceWithin     = 2 * time.Minute // to read one chunk or manifest from the caches

	idlePause    = 250 * time.Millisecond
	collectEvery = 10 * time.Minute // and after each full snapshot
	listEvery    = 6 * time.Hour    // unless the region is idle

	changesEvery      = 20 * time.Second
	differentialsKept = 3                // so that a reader has time to fetch the one that it listed
	maxUploadWait     = 10 * time.Minute // of a snapshot for its releases' files
	overdueAfter      = 5 * time.Minute  // beyond the interval

	auditEvery        = time.Minute
	keysPerAudit      = 100
	auditBytesPerDay  = 45e6
	sampleBytesPerDay = 20e6
	budgetBurst       = 3 * time.Hour
	listedKeyBytes    = 450      // in S3's XML, with a long prefix
	listingCost       = 16 << 10 // bytes charged for the request itself, which bounds the number of requests
	sampleCost        = 64 << 10 // the same

	sampleEvery      = 10 * time.Minute
	verifyAgainAfter = time.Hour // an artifact that was intact

	retryMin         = time.Second
	retryMax         = time.Minute
	retryReleaseMax  = 10 * time.Minute   // for a release that no source has
	warnUnusedWithin = 7 * 24 * time.Hour // after the last use of a store that the leader's file lacks
)
