package fullcell

import (
	"fmt"

	"github.com/starlingdeploy/starling/bench/rig/memnet"
	"github.com/starlingdeploy/starling/bench/sim/swarmsim"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// simulated is package sim's prediction for the first deployment: the mean of simulatedSeeds runs, without packet loss.
type simulated struct {
	LastS   float64 `json:"last_s"`
	MedianS float64 `json:"median_s"`
	LastOff float64 `json:"last_off"` // measured over simulated, less 1
}

const (
	simulatedSeeds    = 3
	cacheUploads      = 8         // as in blobcache.Server
	sendPieceBytes    = 64 << 10  // likewise
	streamWindowBytes = 128 << 10 // as in package node
)

func chunkSizes(m *starling.Manifest) (sizes []int) {
	for _, chunk := range m.Chunks {
		sizes = append(sizes, chunk.Size)
	}
	return sizes
}

// simulate replaces a result's chunk sizes by the prediction. There is none with broken machines, or if the first deployment failed.
func (c *config) simulate(res *result) error {
	if len(res.ChunkSizes) == 0 || c.Broken > 0 {
		res.ChunkSizes = nil
		return nil
	}
	rate := int64(float64(c.bitsPerSecond()) / 8 * swarmsim.QUICPayloadShare)
	latency := c.Latency.Truncate(memnet.Tick) + memnet.Tick                         // a packet is delivered at the next tick
	queueBytes := max(0, streamWindowBytes-int64(2*latency.Seconds()*float64(rate))) // the part of the window that the path does not hold
	out := &simulated{}
	for i := range uint64(simulatedSeeds) {
		r, err := swarmsim.Run(swarmsim.Config{
			Seed: c.Seed + i, Machines: c.Machines, Sizes: res.ChunkSizes, Startup: true,
			Zones: 1, RackMachines: min(rackMachines, c.Machines/minMachines), RackLatency: latency, ZoneLatency: latency,
			UpRate: rate, DownRate: rate, CacheSlots: cacheUploads, QuantumBytes: sendPieceBytes, QueueBytes: queueBytes,
		})
		if err != nil {
			return err
		}
		if r.Unfinished > 0 {
			return fmt.Errorf("%d simulated machines did not finish", r.Unfinished)
		}
		out.LastS += r.Last.Seconds() / simulatedSeeds
		out.MedianS += r.Median.Seconds() / simulatedSeeds
	}
	out.LastOff = res.LastS/out.LastS - 1
	res.Simulated, res.ChunkSizes = out, nil
	return nil
}
