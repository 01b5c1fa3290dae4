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
