package rig

import (
	"math"
	"os"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func TestUsageOfThisProcess(t *testing.T) {
	if u, err := UsageOf([]int{os.Getpid()}); err != nil || u.OwnMB <= 0 || u.OwnMB > u.RssMB || u.RssMaxMB < u.RssMB {
		t.Errorf("%+v, %v", u, err)
	}
}

func TestRecordingSince(t *testing.T) {
	from := time.Now()
	r := &recording{from: from, samples: []Sample{{AtS: 0.1}, {AtS: 1}, {AtS: 2}, {AtS: 9}}}
	r.Cut(from.Add(2 * time.Second))
	got := r.Since(from.Add(500 * time.Millisecond))
	if len(got) != 2 || math.Abs(got[0].AtS-0.5) > 1e-9 || math.Abs(got[1].AtS-1.5) > 1e-9 {
		t.Errorf("%+v", got)
	}
}

func TestLatencyHistogramCountsAll(t *testing.T) {
	h := NewLatencies()
	for i := range 1000 {
		if err := Record(h, time.Duration(1+i*i)*time.Microsecond); err != nil {
			t.Fatal(err)
		}
	}
	out := LatencyHistogram("x", h)
	sum := int64(0)
	for i, b := range out.Bins {
		if sum += b.Count; b.To <= b.From || i > 0 && b.From != out.Bins[i-1].To {
			t.Errorf("bin %d: %+v", i, b)
		}
	}
	if sum != 1000 || len(out.Bins) < 10 || len(out.Bins) > 70 || len(out.Marks) != 2 {
		t.Errorf("%d values in %d bins, marks %v", sum, len(out.Bins), out.Marks)
	}
	if none := LatencyHistogram("x", hdrhistogram.New(1, 100, 3)); len(none.Bins) != 0 {
		t.Errorf("%+v", none)
	}
}
