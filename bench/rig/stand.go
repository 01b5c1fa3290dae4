package rig

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/lab"
)

// Stand is the hosts of a swarm scenario: the first, never shaped, for what coordinates (servers, a
// tracker), then those that have the content first (caches, a seed), then the machines.
type Stand struct {
	Lab      *lab.Lab
	Seeds    int
	machines int
}

func NewStand(seeds, machines int) (*Stand, error) {
	l, err := lab.Up(1 + seeds + machines)
	if err != nil {
		return nil, err
	}
	return &Stand{Lab: l, Seeds: seeds, machines: machines}, nil
}

func (s *Stand) Coordinator() lab.Host    { return s.Lab.Hosts()[0] }
func (s *Stand) SeedHosts() []lab.Host    { return s.Lab.Hosts()[1 : 1+s.Seeds] }
func (s *Stand) MachineHosts() []lab.Host { return s.Lab.Hosts()[1+s.Seeds:] }

// Shape bounds the links of seeds and machines; 0: not at all.
func (s *Stand) Shape(mbit int) error {
	for _, h := range s.Lab.Hosts()[1:] {
		if err := s.Lab.Shape(h, float64(mbit)); err != nil {
			return err
		}
	}
	return nil
}

// SampleEvery is the resolution of the curves. maxSamples bounds them.
const (
	SampleEvery = 100 * time.Millisecond
	maxSamples  = 36_000
)

// Sample is what the links of seeds and machines, in this order, had carried at a time.
type Sample struct {
	AtS      float64 `json:"at_s"` // since the machines could begin
	InBytes  []int64 `json:"in_bytes"`
	OutBytes []int64 `json:"out_bytes"`
	IdleS    float64 // of all the host's cores together, since it booted
}

// recording is samples in the order of time, AtS since from.
type recording struct {
	from    time.Time
	samples []Sample
}

// Watch samples the links while f runs.
func (s *Stand) Watch(ctx context.Context, f func(context.Context) error) (*recording, error) {
	zero, err := s.Lab.Counters()
	if err != nil {
		return nil, err
	}
	rec := &recording{from: time.Now()}
	take := func() error {
		now, err := s.Lab.Counters()
		if err != nil || len(rec.samples) == maxSamples {
			return err
		}
		uptime, err := os.ReadFile("/proc/uptime")
		x := Sample{AtS: time.Since(rec.from).Seconds()}
		if err == nil {
			_, err = fmt.Sscan(string(uptime), new(float64), &x.IdleS)
		}
		for i := 1; i < len(now); i++ {
			x.InBytes = append(x.InBytes, now[i].InBytes-zero[i].InBytes)
			x.OutBytes = append(x.OutBytes, now[i].OutBytes-zero[i].OutBytes)
		}
		rec.samples = append(rec.samples, x)
		return err
	}
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	tick := time.NewTicker(SampleEvery)
	defer tick.Stop()
	var sampling error
	for {
		select {
		case err := <-done:
			if err == nil {
				err = sampling
			}
			if err == nil {
				err = take()
			}
			return rec, err
		case <-tick.C:
			if sampling == nil {
				sampling = take()
			}
		}
	}
}

// Cut removes what was sampled well after a time.
func (r *recording) Cut(end time.Time) {
	at := end.Sub(r.from) + 2*SampleEvery
	r.samples = slices.DeleteFunc(r.samples, func(x Sample) bool { return x.AtS > at.Seconds() })
}

// Since returns the samples with another zero, without those before it.
func (r *recording) Since(zero time.Time) []Sample {
	var out []Sample
	for _, x := range r.samples {
		if x.AtS -= zero.Sub(r.from).Seconds(); x.AtS >= 0 {
			out = append(out, x)
		}
	}
	return out
}

// WireCopies is what left the seeds, headers included, in units of the content.
func (s *Stand) WireCopies(samples []Sample, bytes int64) float64 {
	if len(samples) == 0 {
		return 0
	}
	sum := int64(0)
	for _, n := range samples[len(samples)-1].OutBytes[:s.Seeds] {
		sum += n
	}
	return float64(sum) / float64(bytes)
}

func (s *Stand) String() string {
	return fmt.Sprintf("network namespaces: seeds %d, machines %d", s.Seeds, s.machines)
}
