package proxy

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sampleEveryReads = 128
	// A proxy doubles its threads when they are busier than highLoad, and halves them if the rest would stay below lowLoad.
	highLoad, lowLoad               = 0.5, 0.35
	growAfter, shrinkAfter          = 50 * time.Millisecond, time.Second
	defaultSlack, singleThreadSlack = 50 * time.Microsecond, 5 * time.Millisecond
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
	t.policy, t.sampled = threadPolicy{count: 1, limit: runtime.GOMAXPROCS(0)}, time.Now()
	useThreads(1)
}

// useThreads also sets the timer slack. With more slack, the runtime's monitor thread polls less often, and need not be
// woken for each accepted or closed connection. Several threads keep the default, since they sleep briefly to wait for each other.
func useThreads(count int) {
	slack := defaultSlack
	if count == 1 {
		slack = singleThreadSlack
	}
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0) // optional, and unavailable with cgo
	runtime.GOMAXPROCS(count)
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
	if before := t.policy.count; t.policy.next(cpu-t.cpu, elapsed) != before {
		useThreads(t.policy.count)
	}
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
