package bubble

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// With synctest.Test and -race, this crashes the binary within a second.
func TestConcurrentDueTimers(t *testing.T) {
	procs := runtime.GOMAXPROCS(0)
	for range 100 {
		Test(t, func(t *testing.T) {
			began := time.Now()
			var readers sync.WaitGroup
			for range 8 {
				readers.Go(func() {
					for range 500 {
						<-time.After(0)
					}
					time.Sleep(time.Hour)
				})
			}
			readers.Wait()
			if took := time.Since(began); took != time.Hour {
				t.Errorf("virtual time advanced by %s", took)
			}
		})
	}
	if now := runtime.GOMAXPROCS(0); now != procs {
		t.Errorf("GOMAXPROCS is %d after the bubbles, was %d", now, procs)
	}
}
