package proxy

import (
	"testing"
	"time"
)

func TestThreadsFollowTheLoad(t *testing.T) {
	p := threadPolicy{count: 1, limit: 12}
	for i, step := range []struct {
		cores float64
		lasts time.Duration
		want  int
	}{
		{0.2, time.Minute, 1},
		{0.9, growAfter, 2},
		{0.45, time.Minute, 2},
		{100, 200 * time.Millisecond, 12},
		{0, 500 * time.Millisecond, 12},
		{1, time.Minute, 3},
		{0, time.Minute, 1},
	} {
		for range step.lasts / growAfter {
			p.next(time.Duration(min(step.cores, float64(p.count))*float64(growAfter)), growAfter)
		}
		if p.count != step.want {
			t.Fatalf("step %d: %d threads, want %d", i, p.count, step.want)
		}
	}
}
