package transport

import "time"

const (
	// minSleep is the shortest delay: timers are no finer.
	minSleep = 50 * time.Microsecond
	// A path is fast if it moves fastBytes in one direction per delay interval: 320 Mbit/s at 2 ms.
	fastBytes = 80_000
	// delaySample is the shortest interval over which the rate is measured.
	delaySample = 20 * time.Millisecond
)

// receiveDelay applies Config.ReceiveCoalesce. On a fast path it does not delay reads: packets arrive in
// large batches there anyway, and a longer round trip would only lower the rate that Reno reaches.
type receiveDelay struct {
	most   time.Duration
	readAt time.Time // of the last read
	full   bool      // the last read filled its buffers, so more may be waiting

	fast                bool
	sampleAt            time.Time
	sampleIn, sampleOut uint64
}

// next returns how long to wait before the next read. in and out count the socket's bytes.
func (d *receiveDelay) next(now time.Time, in, out uint64) time.Duration {
	if elapsed := now.Sub(d.sampleAt); elapsed >= delaySample {
		moved := max(in-d.sampleIn, out-d.sampleOut)
		d.fast = float64(moved)*float64(d.most)/float64(elapsed) >= fastBytes
		d.sampleAt, d.sampleIn, d.sampleOut = now, in, out
	}
	if wait := d.most - now.Sub(d.readAt); !d.full && !d.fast && wait > minSleep {
		return wait
	}
	return 0
}
