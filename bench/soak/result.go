package soak

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

const (
	windows   = 5   // equal parts of a run; the first is the warm-up
	maxGrowth = 1.1 // of the last window over the second
)

type series struct {
	Means [windows]float64 `json:"means"`
	Ratio float64          `json:"ratio"`
}

type result struct {
	Checked map[action]int     `json:"checked"`
	Series  map[string]*series `json:"series"`
	Missed  []string           `json:"missed,omitempty"`

	windowRounds int
	cpuMS        float64 // used up to the last round
}

func newResult(rounds int) *result {
	return &result{Checked: map[action]int{}, Series: map[string]*series{}, windowRounds: rounds / windows}
}

// add adds to a round's value in a series.
func (r *result) add(name string, round int, value float64) {
	s := r.Series[name]
	if s == nil {
		s = &series{}
		r.Series[name] = s
	}
	if s.Means[round/r.windowRounds] += value / float64(r.windowRounds); s.Means[1] > 0 {
		s.Ratio = s.Means[windows-1] / s.Means[1]
	}
}

// measure records a finished round: memory and disk per process of each role, and times per deployment.
func (r *result) measure(round int, w *rig.Cluster, apps []*app) error {
	for _, a := range apps {
		r.Checked[a.last]++
		r.add("deployment_wall_ms", round, 1000*a.took.Seconds()/float64(len(apps)))
	}
	cpuMS := 0.
	for _, p := range w.Procs {
		var disk unix.Statfs_t
		u, err := rig.UsageOfProcess(p.PID())
		if err = errors.Join(err, unix.Statfs(p.DataDir(), &disk)); err != nil {
			return fmt.Errorf("measure %s: %w", p.Name, err)
		}
		peers := float64(len(w.WithRole(p.Role)))
		r.add(string(p.Role)+"_memory_mb", round, u.OwnMB*(1<<20)/1e6/peers) // mapped files count as disk
		r.add(string(p.Role)+"_disk_mb", round, float64(disk.Blocks-disk.Bfree)*float64(disk.Bsize)/1e6/peers)
		cpuMS += 1000 * u.CpuS
	}
	r.add("deployment_cpu_ms", round, (cpuMS-r.cpuMS)/float64(len(apps)))
	r.cpuMS = cpuMS
	return nil
}

func (r *result) table() string {
	lines := []string{"means of each fifth of the run:"}
	for _, name := range slices.Sorted(maps.Keys(r.Series)) {
		lines = append(lines, fmt.Sprintf("%-20s%s", name, strings.Trim(fmt.Sprintf("%9.2f", r.Series[name].Means), "[]")))
	}
	return strings.Join(lines, "\n")
}

// outcome reports growth as a missed target, if it is judged.
func (r *result) outcome(judge bool) *trial.Outcome {
	out := &trial.Outcome{Result: r, Notes: []string{r.table()}}
	if err := r.verdict(); judge && err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			r.Missed = append(r.Missed, trial.Miss(line))
		}
		out.Missed, out.MissError = r.Missed, err
	}
	return out
}

// verdict names the series that grew by more than maxGrowth.
func (r *result) verdict() (err error) {
	for _, name := range slices.Sorted(maps.Keys(r.Series)) {
		if m := r.Series[name].Means; m[windows-1] > maxGrowth*m[1] {
			err = errors.Join(err, fmt.Errorf("%s grew from %.2f to %.2f, more than %g times", name, m[1], m[windows-1], maxGrowth))
		}
	}
	return err
}
