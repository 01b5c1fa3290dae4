package update

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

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
)

type result struct {
	Shapes   map[string]costs `json:"shapes"`
	Computer trial.Computer   `json:"computer"`
}

type costs map[string]cost // by step

// cost is that of a machine, or of both ends of rsync.
type cost struct {
	Wall    float64 `json:"wall_s"`
	CPU     float64 `json:"cpu_s"`
	Written float64 `json:"written_bytes"`
	Wire    float64 `json:"wire_bytes"`

	WorkerCPU     float64 `json:"worker_cpu_s,omitzero"`
	WorkerWritten float64 `json:"worker_written_bytes,omitzero"`
	CacheCPU      float64 `json:"cache_cpu_s,omitzero"`
}

func (c *cost) fields() []*float64 {
	return []*float64{&c.Wall, &c.CPU, &c.Written, &c.Wire, &c.WorkerCPU, &c.WorkerWritten, &c.CacheCPU}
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
		slices.SortFunc(all, func(a, b cost) int { return cmp.Compare(*a.fields()[i], *b.fields()[i]) })
		*f = (*all[(rounds-1)/2].fields()[i] + *all[rounds/2].fields()[i]) / 2
	}
	return m, nil
}

func (r *result) table() string {
	lines := []string{"                         wall s    CPU s  written MB     wire kB  worker CPU s  worker MB  cache CPU s"}
	for _, name := range slices.Sorted(maps.Keys(r.Shapes)) {
		for _, step := range []string{stepFirst, stepEarly, stepUpdate, stepInsertion, stepInPlace, stepLinkDest} {
			if c, ok := r.Shapes[name][step]; ok {
				lines = append(lines, fmt.Sprintf("%-6s%-16s%9.2f%9.2f%12.1f%12.1f%14.2f%11.1f%13.2f",
					name, step, c.Wall, c.CPU, c.Written/1e6, c.Wire/1e3, c.WorkerCPU, c.WorkerWritten/1e6, c.CacheCPU))
			}
		}
	}
	return strings.Join(lines, "\n")
}
