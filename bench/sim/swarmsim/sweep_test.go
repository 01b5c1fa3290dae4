package swarmsim

import (
	"flag"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/testenv"
)

var fullSweep = flag.Bool("sweep.full", false, "sweep 10 to 1,500 machines, 100 kB to 10 GB and 5 Mbit/s to 10 Gbit/s")

var sweepTargets = flag.Bool("sweep.targets", true, "fail on missed targets, and not only on wrong results")

// sweepWorld has one cache, equal links, and chunks as package artifact cuts them.
func sweepWorld(machines int, bytes, rateMbit int64) Config {
	const meanChunkBytes, maxTransfers = 1_200_000, 1_500_000
	chunks := min(max(1, int(math.Round(float64(bytes)/meanChunkBytes))), maxTransfers/machines)
	size := int(bytes) / chunks
	return Config{
		Machines: machines, Chunks: chunks, ChunkBytes: size, CutSizes: chunks > 1, CacheSlots: fleetCacheSlots,
		UpRate: rateMbit * mbit, DownRate: rateMbit * mbit, QuantumBytes: size / 8, Limit: 24 * time.Hour,
	}
}

// sweepPoint returns the median over seeds of the time beyond 0.5 s, in units of the bound of Mundinger, Weber
// and Weiss for one seed, and of the share of bytes wasted.
func sweepPoint(t *testing.T, cfg Config, seeds int) (ratio, wasted float64) {
	t.Helper()
	var ratios, wastes []float64
	for seed := range uint64(seeds) {
		cfg.Seed = seed + 1
		r := run(t, cfg)
		if r.Unfinished > 0 {
			t.Fatalf("%s: seed %d: %d machines never finish", trial.StatusWrong.Text(), cfg.Seed, r.Unfinished)
		}
		doublings := float64(bits.Len(uint(cfg.Machines)))
		bound := span(r.Bytes, cfg.UpRate).Seconds() * (1 + (doublings-1)/float64(cfg.Chunks))
		ratios = append(ratios, max(0, r.Last.Seconds()-0.5)/bound)
		wastes = append(wastes, float64(r.Wasted)/float64(r.Bytes*int64(cfg.Machines)))
	}
	slices.Sort(ratios)
	slices.Sort(wastes)
	return ratios[seeds/2], wastes[seeds/2]
}

const sweepLimit = 1.5

// Every point is within sweepLimit times the bound plus 0.5 s, with at most 5% of the bytes wasted.
func TestSweep(t *testing.T) {
	testenv.Integration(t)
	machines, sizes, rates := []int{10, 40, 100}, []int64{100e3, 2e6, 20e6}, []int64{5, 10, 100, 10_000}
	if *fullSweep {
		machines, sizes, rates = []int{10, 40, 200, 1500}, []int64{100e3, 2e6, 20e6, 200e6, 10e9}, []int64{5, 10, 100, 1000, 10_000}
	}
	for _, n := range machines {
		for _, size := range sizes {
			for _, rate := range rates {
				t.Run(fmt.Sprintf("%d machines, %d kB, %d Mbit", n, size/1000, rate), func(t *testing.T) {
					cfg, seeds := sweepWorld(n, size, rate), 3
					if cfg.Chunks*n > 30_000 {
						seeds = 1
					}
					ratio, wasted := sweepPoint(t, cfg, seeds)
					t.Logf("%.2f times the bound, %.1f%% wasted", ratio, 100*wasted)
					if ratio > sweepLimit || wasted > 0.05 {
						t.Log(trial.Miss(fmt.Sprintf("want %.1f times the bound and 5%% wasted at most", sweepLimit)))
						if *sweepTargets {
							t.Fail()
						}
					}
				})
			}
		}
	}
}

// At 1 Mbit/s a chunk takes longer than every fixed timeout. The swarm must still make steady progress.
func TestVerySlowLinks(t *testing.T) {
	cfg := sweepWorld(40, 20e6, 1)
	cfg.QuantumBytes = 16 << 10
	ratio, wasted := sweepPoint(t, cfg, 1)
	t.Logf("%.2f times the bound, %.1f%% wasted", ratio, 100*wasted)
	if ratio > 2 || wasted > 0.1 {
		t.Error("want twice the bound and 10% wasted at most")
	}
}

// When more requests wait than the cache can serve in their timeout, each reaches the head of the queue just before
// it expires. Unless the cache refuses such requests, it sends only the beginnings of chunks.
func TestLongCacheQueueWastesNothing(t *testing.T) {
	testenv.Slow(t)
	if ratio, wasted := sweepPoint(t, sweepWorld(200, 600e6, 5), 1); ratio > 1.5 || wasted > 0.01 {
		t.Errorf("%.2f times the bound, %.1f%% wasted", ratio, 100*wasted)
	}
}
