package swarm

import (
	"testing"
	"time"
)

func running(size, sent int64, elapsed time.Duration) Backlog {
	var b Backlog
	b.AddRunning(&SendPace{}, size, sent, elapsed)
	return b
}

func TestAdmission(t *testing.T) {
	const size = 1_200_000
	var a Admission
	for name, c := range map[string]struct {
		backlog Backlog
		want    bool
	}{
		"idle":                    {Backlog{}, true},
		"an upload has begun":     {running(size, size/4, 200*time.Millisecond), false},
		"a quarter is left":       {running(size, size*3/4, 600*time.Millisecond), false},
		"an upload is nearly out": {running(size, size*31/32, 600*time.Millisecond), true},
		"its receiver is dead":    {running(size, 0, AdmissionEvery), true},
		"its receiver is slow":    {running(size, 100_000, time.Second), true},
	} {
		if got := a.Admits(0, UploadSlots, c.backlog, size); got != c.want {
			t.Errorf("%s: admitted %v", name, got)
		}
	}
	twoSlow := running(size, 100_000, time.Second)
	twoSlow.AddRunning(&SendPace{}, size, 100_000, time.Second)
	if a.Admits(0, UploadSlots, twoSlow, size) {
		t.Error("a third upload is admitted on a slow link")
	}
}

func TestAdmissionGrowsAndStartsOver(t *testing.T) {
	const size = 1_200_000
	var a Admission
	deep := running(size, 0, 0)
	deep.AddWaiting(2 * size)
	for range rampUploads {
		a.Completed(time.Minute)
	}
	if !a.Admits(2*time.Minute, UploadSlots, deep, size) {
		t.Error("a server that has sent many chunks refuses a backlog of three")
	}
	a.Admits(2*time.Minute, UploadSlots, Backlog{}, size)
	if a.Admits(2*time.Minute, UploadSlots, deep, size) {
		t.Error("a server that was idle still admits a backlog of three")
	}
}

func TestRetryAfterIsTheRemainingTime(t *testing.T) {
	for want, b := range map[time.Duration]Backlog{
		3 * time.Second:        running(1000, 250, time.Second),
		125 * time.Millisecond: running(1000, 900, 900*time.Millisecond),
		minRetryAfter:          running(1000, 0, 0),
		maxRetryAfter:          running(1000, 1, time.Minute),
	} {
		if got := b.RetryAfter().Round(time.Millisecond); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
