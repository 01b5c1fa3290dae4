package stalls

import (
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
