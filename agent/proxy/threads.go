package proxy

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sampleEveryReads = 128
	// A proxy doubles its threads when they are busier than highLoad, and halves them if the rest would stay below lowLoad.
	highLoad, lowLoad      = 0.5, 0.35
	growAfter, shrinkAfter = 50 * time.Millisecond, time.Second
)

// threadScaler keeps GOMAXPROCS near the load. With spare threads, every request wakes one that finds no work.
// It is driven by reads, so an idle proxy needs no timer. The zero value does nothing.
type threadScaler struct {
	reads atomic.Uint32

	mu      sync.Mutex
	policy  threadPolicy
	sampled time.Time
	cpu     time.Duration // of the process, when sampled
}

// threads belongs to the process, like GOMAXPROCS. Only Main starts it.
var threads threadScaler

func (t *threadScaler) start() {
	t.policy, t.sampled = threadPolicy{count: 1, limit: runtime.GOMAXPROCS(1)}, time.Now()
}

func (t *threadScaler) noteRead() {
	if t.policy.limit < 2 || t.reads.Add(1)%sampleEveryReads != 0 || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	var usage unix.Rusage
	elapsed := time.Since(t.sampled)
	if elapsed < growAfter || unix.Getrusage(unix.RUSAGE_SELF, &usage) != nil { // fails only for invalid arguments
		return
	}
	cpu := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	runtime.GOMAXPROCS(t.policy.next(cpu-t.cpu, elapsed))
	t.sampled, t.cpu = t.sampled.Add(elapsed), cpu
}

// threadPolicy chooses the number of threads.
type threadPolicy struct {
	count, limit int
	lowFor       time.Duration
}

// next returns the count after an interval in which the process used the given CPU time.
func (p *threadPolicy) next(cpu, elapsed time.Duration) int {
	switch cores := cpu.Seconds() / elapsed.Seconds(); {
	case cores > highLoad*float64(p.count):
		p.count, p.lowFor = min(2*p.count, p.limit), 0
	case cores >= lowLoad*float64(p.count/2):
		p.lowFor = 0
	case p.lowFor+elapsed < shrinkAfter:
		p.lowFor += elapsed
	default:
		p.count, p.lowFor = p.count/2, 0
	}
	return p.count
}
