package stalls

import (
	"slices"
	"testing"
	"time"
)

func TestStallsAreBounded(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	var r Record
	heard := at
	r.Watch(at)
	for range 10 * maxStalls {
		at = at.Add(2 * time.Second)
		r.Ran(at, func(time.Duration) {})
		at = at.Add(time.Second / 2)
		r.Ran(at, func(time.Duration) {})
	}
	past := r.All()
	if ago := Elapsed(heard, at, past); len(past) > maxStalls || ago != 10*maxStalls*time.Second/2 {
		t.Errorf("%d stalls, heard %s ago", len(past), ago)
	}
}

func second(n int64) time.Time { return time.Unix(n, 0) }

func TestAGapOfOneSecondIsAStall(t *testing.T) {
	var r Record
	var told []time.Duration
	ran := func(at time.Time) { r.Ran(at, func(took time.Duration) { told = append(told, took) }) }
	ran(second(1)) // not watched yet
	ran(second(5))
	r.Watch(second(10))
	ran(second(11))
	ran(second(9)) // read earlier, and recorded late
	ran(second(12).Add(-1))
	if !slices.Equal(told, []time.Duration{time.Second}) || !slices.Equal(r.All(), []Period{{Until: second(11), Took: time.Second}}) {
		t.Errorf("told %v, recorded %v", told, r.All())
	}
}

func TestSixteenStallsAreKeptApart(t *testing.T) {
	var r Record
	r.Watch(second(0))
	for n := range int64(16) {
		r.Ran(second(n+1), func(time.Duration) {})
	}
	if n := len(r.All()); n != 16 {
		t.Errorf("%d stalls", n)
	}
}

func TestElapsedOmitsLaterStalls(t *testing.T) {
	past := []Period{{Until: second(10), Took: 4 * time.Second}}
	for since, want := range map[int64]time.Duration{5: 11 * time.Second, 10: 10 * time.Second, 15: 5 * time.Second, 25: 0} {
		if got := Elapsed(second(since), second(20), past); got != want {
			t.Errorf("from second %d to 20: %s, want %s", since, got, want)
		}
	}
}

func TestShiftEndsAtThePresent(t *testing.T) {
	for at, want := range map[time.Time]time.Time{{}: {}, second(10): second(14), second(18): second(20)} {
		if got := Shift(at, second(20), 4*time.Second); !got.Equal(want) {
			t.Errorf("%s becomes %s, want %s", at, got, want)
		}
	}
}
