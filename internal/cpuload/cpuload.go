// Package cpuload tells whether CPU limits this process: whether it is nearly always running, or waiting for a core.
// Transfers then work in larger batches, which cost less CPU but would lengthen the queues of a saturated link.
package cpuload

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"
)

const (
	// Saturation begins and ends at these shares of the time that GOMAXPROCS allows.
	enterLoad, leaveLoad = 0.85, 0.7

	sampleEvery = 500 * time.Millisecond
	// recheckEvery applies during saturation, when each sample delays the transfer.
	recheckEvery = 2 * time.Second
)

// NotableTransfer is the shortest transfer that deserves advice about CPU.
const NotableTransfer = 2 * time.Second

// Gauge samples only while it is read or saturated, so it costs an idle process nothing. Safe for concurrent use.
type Gauge struct {
	demand  func() time.Duration
	changed func(saturated bool)

	mu        sync.Mutex
	sampledAt time.Time
	sampled   time.Duration
	saturated bool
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

func (g *Gauge) recheck() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sample(leaveLoad)
}

// sample compares the load since the last sample with a threshold. The caller holds mu.
func (g *Gauge) sample(threshold float64) {
	demand, now := g.demand(), time.Now()
	load := float64(demand-g.sampled) / float64(now.Sub(g.sampledAt)) / float64(runtime.GOMAXPROCS(0))
	g.sampledAt, g.sampled = now, demand
	if saturated := load >= threshold; saturated != g.saturated {
		g.saturated = saturated
		g.changed(saturated)
	}
	if g.saturated {
		time.AfterFunc(recheckEvery, g.recheck)
	}
}

// demand returns how long the threads of this process have been running or runnable.
func demand() (total time.Duration) {
	threads, _ := os.ReadDir("/proc/self/task") // without /proc, the result stays 0
	for _, thread := range threads {
		stat, _ := os.ReadFile("/proc/self/task/" + thread.Name() + "/schedstat") // empty if the thread has exited
		fields := bytes.Fields(stat)
		for _, field := range fields[:min(2, len(fields))] {
			if ns, err := strconv.ParseInt(string(field), 10, 64); err == nil {
				total += time.Duration(ns)
			}
		}
	}
	return total
}
