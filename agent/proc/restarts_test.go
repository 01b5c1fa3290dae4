package proc

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRestartPolicy(t *testing.T) {
	sec := func(n int) starling.Duration { return testapp.Dur(time.Duration(n) * time.Second) }
	for name, c := range map[string]struct {
		policy *starling.Restart
		ran    []int // seconds, of one run after another
		want   []int // seconds of pause; -1: none, it stays down
	}{
		"defaults":                     {nil, []int{0, 0, 0, 0, 0, 0, 29, 30, 0}, []int{1, 2, 4, 8, 16, 30, 30, 1, 2}},
		"delay goes on":                {&starling.Restart{Attempts: 2}, []int{0, 0, 0, 0}, []int{1, 2, 30, 30}},
		"fail gives up":                {&starling.Restart{Mode: starling.RestartFail, Attempts: 2}, []int{0, 0, 0}, []int{1, 2, -1}},
		"a long run begins it anew":    {&starling.Restart{Mode: starling.RestartFail, Attempts: 1, Interval: sec(60)}, []int{0, 60, 59}, []int{1, 1, -1}},
		"pauses of one's own":          {&starling.Restart{Delay: sec(3), MaxDelay: sec(5)}, []int{0, 0, 0}, []int{3, 5, 5}},
		"a pause above the usual most": {&starling.Restart{Delay: sec(60)}, []int{0, 0}, []int{60, 60}},
	} {
		r := Restarts{Policy: (&starling.DeploySpec{Restart: c.policy}).RestartOrDefault()}
		var got []int
		for _, ran := range c.ran {
			pause, again := r.Next(time.Duration(ran) * time.Second)
			if !again {
				pause = -time.Second
			}
			got = append(got, int(pause/time.Second))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: pauses %v, want %v", name, got, c.want)
		}
	}
}
