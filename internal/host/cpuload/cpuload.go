// Package cpuload tells whether CPU limits this process: whether it is nearly always running, or waiting for a core.
// Transfers then work in larger batches, which cost less CPU but would lengthen the queues of a saturated link.
package cpuload

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	// Saturation begins and ends at these shares of the time that GOMAXPROCS allows.
	enterLoad, leaveLoad = 0.85, 0.7

	// contendedRatio is how many times as long as it runs a process waits for a core, if the cores are about 80% busy.
	contendedRatio = 2

	sampleEvery = 500 * time.Millisecond
	// recheckEvery applies during saturation, when each sample delays the transfer.
	recheckEvery = 2 * time.Second
)

// NotableTransfer is the shortest transfer that deserves advice about CPU.
const NotableTransfer = 2 * time.Second

// Gauge samples only while it is read or saturated, so it costs an idle process nothing. Safe for concurrent use.
type Gauge struct {
	demand  func() (running, waiting time.Duration)
	changed func(saturated bool)

	mu        sync.Mutex
	sampledAt time.Time
	running   time.Duration
	waiting   time.Duration
	saturated bool
	contended bool
}

// New returns a gauge of this process. It calls changed, which must not use the gauge, when saturation begins and ends.
func New(changed func(saturated bool)) *Gauge { return &Gauge{demand: demand, changed: changed} }

// Saturated reports whether CPU has limited the process recently. It is false for a nil Gauge, and without /proc.
func (g *Gauge) Saturated() bool {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.saturated && time.Since(g.sampledAt) >= sampleEvery {
		g.sample(enterLoad)
	}
	return g.saturated
}

// Contended is Saturated, but also true for a process with little work on a host whose cores are all busy.
func (g *Gauge) Contended() bool {
	if saturated := g.Saturated(); saturated || g == nil {
		return saturated
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.contended
}

func (g *Gauge) recheck() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sample(leaveLoad)
}

// sample compares the load since the last sample with a threshold. The caller holds mu.
func (g *Gauge) sample(threshold float64) {
	running, waiting := g.demand()
	ran, waited, now := running-g.running, waiting-g.waiting, time.Now()
	load := float64(ran+waited) / float64(now.Sub(g.sampledAt)) / float64(runtime.GOMAXPROCS(0))
	g.sampledAt, g.running, g.waiting, g.contended = now, running, waiting, waited > contendedRatio*ran
	if saturated := load >= threshold; saturated != g.saturated {
		g.saturated = saturated
		g.changed(saturated)
	}
	if g.saturated {
		time.AfterFunc(recheckEvery, g.recheck)
	}
}

// demand returns how long the threads of this process have been running, and waiting for a core.
func demand() (running, waiting time.Duration) {
	threads, _ := os.ReadDir("/proc/self/task") // without /proc, the result stays 0
	for _, thread := range threads {
		stat, _ := os.ReadFile("/proc/self/task/" + thread.Name() + "/schedstat")
		var ran, waited time.Duration
		_, _ = fmt.Sscan(string(stat), &ran, &waited) // empty if the thread has exited
		running, waiting = running+ran, waiting+waited
	}
	return running, waiting
}
