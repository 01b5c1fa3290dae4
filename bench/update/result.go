package update

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

// The measured steps.
const (
	stepFirst     = "first"
	stepEarly     = "early_update" // before a release is retired
	stepUpdate    = "update"
	stepInsertion = "insertion"
	stepInPlace   = "rsync_in_place"
	stepLinkDest  = "rsync_link_dest"
	stepParallel  = "rsync_parallel"
)

type result struct {
	Shapes   map[string]costs `json:"shapes"`
	Computer trial.Computer   `json:"computer"`
}

type costs map[string]cost // by step

// cost is that of a machine, or of both ends of rsync over a pipe.
type cost struct {
	Wall    float64 `json:"wall_s"`
	CPU     float64 `json:"cpu_s"`
	Written float64 `json:"written_bytes"`
	Wire    float64 `json:"wire_bytes"`

	WorkerCPU     float64 `json:"worker_cpu_s,omitzero"`
	WorkerWritten float64 `json:"worker_written_bytes,omitzero"`
	CacheCPU      float64 `json:"cache_cpu_s,omitzero"`

	Git      float64 `json:"git_s,omitzero"`
	GitCPU   float64 `json:"git_cpu_s,omitzero"`
	Build    float64 `json:"build_s,omitzero"`    // part of Wall, except before a push
	Push     float64 `json:"push_s,omitzero"`     // part of Starling
	Starling float64 `json:"starling_s,omitzero"` // Wall without git and the build

	// The sender is the worker without its child processes, the pusher, or rsync's source host.
	SenderCPU float64 `json:"sender_cpu_s,omitzero"`
	Sent      float64 `json:"sent_bytes,omitzero"`
	Received  float64 `json:"received_bytes,omitzero"`
}

func (c *cost) fields() []*float64 {
	return []*float64{
		&c.Wall, &c.CPU, &c.Written, &c.Wire, &c.WorkerCPU, &c.WorkerWritten, &c.CacheCPU,
		&c.Git, &c.GitCPU, &c.Build, &c.Push, &c.Starling, &c.SenderCPU, &c.Sent, &c.Received,
	}
}

func (c *cost) subtract(other cost) {
	for i, f := range c.fields() {
		*f -= *other.fields()[i]
	}
}

// median repeats a measurement, and returns the median of each field.
func median(rounds int, measure func() (cost, error)) (m cost, err error) {
	all := make([]cost, rounds)
	for i := range all {
		if all[i], err = measure(); err != nil {
			return m, err
		}
	}
	for i, f := range m.fields() {
		var values []float64
		for _, c := range all {
			values = append(values, *c.fields()[i])
		}
		*f = rig.Median(values)
	}
	return m, nil
}

func (r *result) table() string {
	width := 6
	for name := range r.Shapes {
		width = max(width, len(name)+1)
	}
	indent := strings.Repeat(" ", width+16)
	lines := []string{indent + "   wall s    CPU s  written MB     wire kB  worker CPU s  worker MB  cache CPU s"}
	parts := []string{"", indent + "    git s  git CPU s  build s  Starling s  push s  sender CPU s     sent kB  received kB"}
	for _, name := range slices.Sorted(maps.Keys(r.Shapes)) {
		for _, step := range []string{stepFirst, stepEarly, stepUpdate, stepInsertion, stepInPlace, stepLinkDest, stepParallel} {
			c, ok := r.Shapes[name][step]
			if !ok {
				continue
			}
			label := fmt.Sprintf("%-*s%-16s", width, name, step)
			lines = append(lines, fmt.Sprintf("%s%9.2f%9.2f%12.1f%12.1f%14.2f%11.1f%13.2f",
				label, c.Wall, c.CPU, c.Written/1e6, c.Wire/1e3, c.WorkerCPU, c.WorkerWritten/1e6, c.CacheCPU))
			if c.Sent > 0 {
				parts = append(parts, fmt.Sprintf("%s%9.2f%11.2f%9.2f%12.2f%8.2f%14.2f%12.1f%13.1f",
					label, c.Git, c.GitCPU, c.Build, c.Starling, c.Push, c.SenderCPU, c.Sent/1e3, c.Received/1e3))
			}
		}
	}
	return strings.Join(append(lines, parts...), "\n")
}
