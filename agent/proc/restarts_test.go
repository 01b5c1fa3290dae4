package proc

import (
	"errors"
	"slices"
	"strconv"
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

func TestFinishedWorker(t *testing.T) {
	// Each letter is a run: w has worked and exits with 0, s exits with 0 at once, f fails at once, F fails after a
	// while, and b leaves a background process. Each digit is the delay in seconds, and - means that it stays down.
	for runs, want := range map[string]string{
		"wwwwww":     "000000",
		"sssswssssw": "0000000000",
		"sssssss":    "000012-",
		"sssssws":    "0000100",
		"ssssFs":     "000010",
		"ssfsss":     "001002",
		"ffwffwfff":  "12012012-",
		"fsfsf":      "1020-",
		"bb":         "12",
	} {
		r := Restarts{Policy: (&starling.DeploySpec{Restart: &starling.Restart{Mode: starling.RestartFail, Attempts: 2}}).RestartOrDefault()}
		got := ""
		for _, run := range runs {
			p, ran := &Process{}, MinWorkTime
			if run == 's' || run == 'f' {
				ran--
			}
			if run == 'f' || run == 'F' {
				p.Err = errors.New("exit status 1")
			}
			if run == 'b' {
				p.left = 1
			}
			if r.Finished(p, ran) {
				got += "0"
			} else if pause, again := r.Next(ran); again {
				got += strconv.Itoa(int(pause / time.Second))
			} else {
				got += "-"
			}
		}
		if got != want {
			t.Errorf("%s: delays %s, want %s", runs, got, want)
		}
	}
}
