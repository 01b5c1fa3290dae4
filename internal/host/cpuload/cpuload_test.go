package cpuload

import (
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestSaturationBeginsAndEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var used, samples atomic.Int64
		var changes []bool
		g := New(func(saturated bool) { changes = append(changes, saturated) })
		g.demand = func() (running, waiting time.Duration) { samples.Add(1); return time.Duration(used.Load()), 0 }
		g.Saturated()
		for i, step := range []struct {
			load float64
			want bool
		}{{0.8, false}, {0.9, true}, {0.8, true}, {0.5, false}, {1.5, true}} {
			used.Add(int64(step.load * float64(recheckEvery) * float64(runtime.GOMAXPROCS(0))))
			time.Sleep(recheckEvery)
			synctest.Wait()
			if got := g.Saturated(); got != step.want {
				t.Errorf("step %d, load %.1f: saturated is %t", i, step.load, got)
			}
		}
		samples.Store(0)
		time.Sleep(time.Hour)
		synctest.Wait()
		if !slices.Equal(changes, []bool{true, false, true, false}) || samples.Load() != 1 {
			t.Errorf("after an idle hour: changes %v, %d samples", changes, samples.Load())
		}
	})
}

func TestDemandGrowsWithWork(t *testing.T) {
	if _, err := os.Stat("/proc/self/schedstat"); err != nil {
		t.Skip(err)
	}
	running := func() time.Duration { ran, _ := demand(); return ran }
	for before, began := running(), time.Now(); running()-before < 20*time.Millisecond; {
		if time.Since(began) > time.Minute {
			t.Fatal("a busy loop is not counted")
		}
	}
}

func TestLightProcessOnABusyHostIsContended(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var ran, waited time.Duration
		g := New(func(bool) { t.Error("the process is not saturated") })
		g.demand = func() (running, waiting time.Duration) { return ran, waited }
		for _, wait := range []time.Duration{0, 30 * time.Millisecond, 10 * time.Millisecond} {
			ran, waited = ran+10*time.Millisecond, waited+wait
			time.Sleep(sampleEvery)
			if got, want := g.Contended(), wait > 20*time.Millisecond; got != want {
				t.Errorf("after running for 10 ms and waiting for %s, contended is %t", wait, got)
			}
		}
	})
	if (*Gauge)(nil).Contended() {
		t.Error("a nil gauge is contended")
	}
}
