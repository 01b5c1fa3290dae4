package transport

import (
	"testing"
	"time"
)

func TestReceiveDelayFollowsTheRate(t *testing.T) {
	const mbit = 125_000
	d, now := receiveDelay{most: 2 * time.Millisecond}, time.Now()
	var in, out uint64
	for _, step := range []struct {
		name    string
		in, out uint64 // bytes a second
		want    time.Duration
	}{
		{"idle", 0, 0, d.most},
		{"200 Mbit/s both ways", 200 * mbit, 200 * mbit, d.most},
		{"receiving 400 Mbit/s", 400 * mbit, 0, 0},
		{"slow again", 10 * mbit, 0, d.most},
		{"sending 400 Mbit/s", 0, 400 * mbit, 0},
	} {
		now, in, out = now.Add(time.Second), in+step.in, out+step.out
		d.readAt = now
		if got := d.next(now, in, out); got != step.want {
			t.Errorf("%s: a delay of %s", step.name, got)
		}
	}
}
