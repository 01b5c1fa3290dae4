package bench

import (
	"context"
	"math"
	"slices"

	"github.com/starlingdeploy/starling/bench/sim"
)

// WANPrediction is what the simulator predicts from a run's parameters alone. It assumes that the CPU keeps up.
type WANPrediction struct {
	Goodput
	HomeCopies   float64 `json:"home_copies"`   // without packet headers
	SustainedOff float64 `json:"sustained_off"` // measured over simulated, less 1
	OverallOff   float64 `json:"overall_off"`
}

// predict simulates the replication of a pushed artifact, and compares it with a measurement.
func (c *WANConfig) predict(ctx context.Context, measured Goodput) (*WANPrediction, error) {
	chunks, bytes := max(1, c.Bytes/simulatedChunk), float64(c.Bytes)
	res, err := sim.Replication{
		Regions: c.Regions, Caches: c.Caches, Chunks: slices.Repeat([]int{int(c.Bytes / chunks)}, int(chunks)),
		HomeRate: int64(c.UplinkMbit) * bytesPerMbit,
		Path: func(from, to int) sim.Path {
			l := c.link(from, to)
			return sim.Path{RTT: 2 * l.Delay, Loss: l.Loss, Rate: int64(l.Mbit * bytesPerMbit)}
		},
	}.Run(ctx)
	if err != nil {
		return nil, err
	}
	p := &WANPrediction{Goodput: Goodput{math.Inf(1), math.Inf(1)}, HomeCopies: float64(res.Sent[0]) / bytes}
	for _, arrivals := range res.Arrivals[1:] {
		slices.Sort(arrivals)
		held := progressCurve{{}}
		for i, at := range arrivals {
			held = append(held, progressPoint{at.Seconds(), float64(i + 1)})
		}
		p.SustainedMbit = min(p.SustainedMbit, held.sustainedMbit(bytes))
		p.OverallMbit = min(p.OverallMbit, bytes/bytesPerMbit/held.last().seconds)
	}
	p.SustainedOff, p.OverallOff = measured.SustainedMbit/p.SustainedMbit-1, measured.OverallMbit/p.OverallMbit-1
	return p, nil
}
