package swarm

import "time"

// Admission decides when a server of chunks starts another upload of one artifact to a machine.
//
// A chunk can be passed on only when it is complete, so each concurrent or queued upload delays every
// hop through the swarm by one chunk's transfer time. That dominates the time of a small artifact. For a
// large one it is negligible, and a deep queue keeps the link busy. The permitted backlog therefore starts
// at a twentieth of a chunk, and grows with the number of uploads since it was last idle.
//
// A cache lets a request that is not admitted wait. A machine should answer busy with [Backlog.RetryAfter],
// so that the requester can choose a neighbour that is free. The zero value is ready for use.
type Admission struct {
	completed int
	largest   int64         // of the requested uploads
	latestAt  time.Duration // of the latest completed upload
}

const (
	firstBacklogChunks = 1.0 / 3
	// The first serialUploads overlap only by serialBacklogChunks, because most later copies descend from them.
	serialUploads        = 4
	machineSerialUploads = 24
	serialBacklogChunks  = 1.0 / 20
	// rampUploads is the number of uploads after which the backlog has grown by one chunk for each slot.
	rampUploads = 128
	// rampResetAfter is the idle time after which the backlog starts small again.
	rampResetAfter = 5 * time.Second

	// An upload below this rate in bytes a second, after a grace period, does not keep a second one waiting.
	minSoloRate = 400_000
	// AdmissionEvery is how often waiting requests should be reconsidered while no upload progresses.
	AdmissionEvery = 250 * time.Millisecond

	minRetryAfter = 10 * time.Millisecond
	maxRetryAfter = 10 * time.Second
)

// Completed counts an upload that has finished. now is on any monotonic clock.
func (a *Admission) Completed(now time.Duration) {
	a.completed, a.latestAt = a.completed+1, now
}

// Admits reports whether a server with the given number of upload slots and backlog b should accept another upload of
// size bytes. now is on the same clock as for [Admission.Completed].
func (a *Admission) Admits(now time.Duration, slots int, b Backlog, size int64) bool {
	return a.admits(now, slots, b, size, serialUploads)
}

// Refuses reports whether a machine should answer a request with busy. For the first uploads it is stricter than
// [Admission.Admits], because the requester has other neighbours, while a cache's link must never idle.
func (a *Admission) Refuses(now time.Duration, slots int, b Backlog, size int64) bool {
	if b.RetryAfter() <= minRetryAfter { // the link would idle until the requester returns
		return !a.Admits(now, slots, b, size)
	}
	return !a.admits(now, slots, b, size, machineSerialUploads)
}

func (a *Admission) admits(now time.Duration, slots int, b Backlog, size int64, serial int) bool {
	if b.uploads == 0 && now-a.latestAt > rampResetAfter {
		a.completed = 0
	}
	if a.largest = max(a.largest, size); a.largest <= maxSmallChunkBytes && b.bytes <= smallBacklogBytes {
		return true
	}
	chunks := firstBacklogChunks + float64(a.completed*slots)/rampUploads
	if a.completed < serial {
		chunks = serialBacklogChunks
	}
	return float64(b.bytes) <= chunks*float64(size) || b.uploads == 1 && b.lagging
}

// Backlog sums up the uploads of an artifact that hold a slot or wait for one.
type Backlog struct {
	uploads    int
	bytes      int64
	lagging    bool
	retryAfter time.Duration // 0: no upload is running
}

// AddWaiting adds an upload of size bytes that has not started.
func (b *Backlog) AddWaiting(size int64) {
	b.uploads++
	b.bytes += size
}

// AddRunning adds a running upload of size bytes that has transferred sent bytes in the elapsed time.
func (b *Backlog) AddRunning(pace *SendPace, size, sent int64, elapsed time.Duration) {
	b.AddWaiting(size - sent)
	b.lagging = b.lagging || (elapsed-AdmissionEvery).Seconds() >= float64(sent)/minSoloRate
	perByte := pace.perByte
	if sent > 0 && (perByte == 0 || sent >= size/8) {
		perByte = elapsed.Seconds() / float64(sent)
	}
	after := elapsed
	if perByte > 0 { // an eighth of a chunk's time at least, which bounds the number of refused requests
		after = time.Duration(perByte * float64(max(size-sent, size/8)) * float64(time.Second))
	}
	if after = min(max(after, minRetryAfter), maxRetryAfter); b.retryAfter == 0 || after < b.retryAfter {
		b.retryAfter = after
	}
}

// RetryAfter returns when a request that was not admitted should be repeated.
func (b *Backlog) RetryAfter() time.Duration { return max(b.retryAfter, minRetryAfter) }
