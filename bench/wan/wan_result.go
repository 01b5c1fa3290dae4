package wan

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/distribute"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/sim/swarmsim"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Sustained rates leave out a transfer's start and its tail.
const sustainedFrom, sustainedTo = 0.2, 0.9

// cacheReplicas is how many caches of a region hold each chunk by default.
const cacheReplicas = 2

// Goodput is the rate at which useful bytes arrived.
type Goodput struct {
	SustainedMbit float64 `json:"sustained_mbit"`
	OverallMbit   float64 `json:"overall_mbit"`
}

// WANResult is the result of WANConfig.Run. The metrics in wanScenario describe its main fields.
type WANResult struct {
	Goodput
	TCP         *Goodput           `json:"tcp,omitempty"`
	TCPRatio    float64            `json:"tcp_ratio,omitempty"`
	HomeCopies  float64            `json:"home_copies"`
	CacheRSSMB  float64            `json:"cache_rss_mb"`
	BuildS      float64            `json:"build_s,omitempty"`
	HealthyS    float64            `json:"healthy_s,omitempty"`
	CutAtS      float64            `json:"cut_at_s,omitempty"` // after the build's end; negative: before it
	Simulated   *WANPrediction     `json:"simulated,omitempty"`
	Urgent      *UrgentResult      `json:"urgent,omitempty"`
	Update      *WANUpdate         `json:"update,omitempty"`
	Bytes       int64              `json:"bytes"`
	StoredBytes int64              `json:"stored_bytes"` // one compressed copy
	CPUS        map[string]float64 `json:"cpu_s"`        // by role; "bench" includes the link emulator
	Regions     []WANRegion        `json:"regions"`      // without the home

	lines []trial.Line
}

// WANUpdate is the result for one changed line.
type WANUpdate struct {
	BuildS    float64 `json:"build_s"`
	StageS    float64 `json:"stage_s"`    // until machines hold the second release
	HealthyS  float64 `json:"healthy_s"`  // after the build's end
	WireBytes int64   `json:"wire_bytes"` // all traffic to the last region since the submission
}

// WANRegion is the result for one region.
type WANRegion struct {
	Name string `json:"name"`
	Goodput
	WireMbit   float64 `json:"wire_mbit"`   // sustained, with headers and duplicates
	PlacedS    float64 `json:"placed_s"`    // after the build's end
	WireCopies float64 `json:"wire_copies"` // from all regions
	HomeCopies float64 `json:"home_copies"` // from the home
	Lost       float64 `json:"lost"`        // share of inbound packets dropped at random
	Overflowed float64 `json:"overflowed"`  // and by full queues
}

type progressPoint struct{ seconds, bytes float64 }

// progressCurve is a byte count over time.
type progressCurve []progressPoint

func (c progressCurve) last() progressPoint { return c[len(c)-1] }

func (c progressCurve) growth() float64 { return c.last().bytes - c[0].bytes }

// reached interpolates when a positive share of the growth was first reached.
func (c progressCurve) reached(share float64) float64 {
	want := c[0].bytes + share*c.growth()
	for i, b := range c[1:] {
		if a := c[i]; b.bytes >= want {
			return a.seconds + (b.seconds-a.seconds)*(want-a.bytes)/(b.bytes-a.bytes)
		}
	}
	return c.last().seconds
}

// sustainedMbit returns the sustained rate, with the curve's total growth scaled to bytes.
func (c progressCurve) sustainedMbit(bytes float64) float64 {
	return (sustainedTo - sustainedFrom) * bytes / rig.BytesPerMbit / (c.reached(sustainedTo) - c.reached(sustainedFrom))
}

func (t *wanTransfer) summarize(res *WANResult) (err error) {
	d := t.deployment
	built := d.CreatedAt.Add(time.Duration(d.Timings.QueuedMS+d.Timings.BuildMS) * time.Millisecond)
	res.Bytes, res.BuildS = t.Bytes, float64(d.Timings.BuildMS)/1000
	res.StoredBytes = int64(t.stored[1].growth()) / int64(min(t.Caches, cacheReplicas))
	res.Goodput = Goodput{math.Inf(1), math.Inf(1)}
	for i := 1; i < t.Regions; i++ {
		stored := t.stored[i]
		if stored.growth() <= 0 {
			return fmt.Errorf("the caches of %s report no new bytes", rig.RegionName(i))
		}
		region := t.region(i, built, float64(res.StoredBytes))
		res.Regions = append(res.Regions, region)
		res.Goodput = Goodput{min(res.SustainedMbit, region.SustainedMbit), min(res.OverallMbit, region.OverallMbit)}
		res.HomeCopies += region.HomeCopies
		res.lines = append(res.lines, trial.NewLine(region.Name, trial.Own, t.Regions-1, len(stored), func(k int) (float64, float64) {
			return stored[k].seconds, stored[k].bytes / 1e6
		}))
	}
	if res.TCP != nil {
		res.TCPRatio = res.SustainedMbit / res.TCP.SustainedMbit
	}
	if !t.CachesOnly {
		res.HealthyS = d.EndedAt.Sub(built).Seconds()
	}
	if t.Cut > 0 {
		res.CutAtS = t.cutAt.Sub(built).Seconds()
	}
	if t.urgent != nil {
		res.Urgent = &t.urgent.UrgentResult
	}
	if res.CPUS, err = t.cpuSeconds(); err != nil {
		return err
	}
	for name, before := range t.cpuBefore {
		res.CPUS[name] = math.Round(100*(res.CPUS[name]-before)) / 100
	}
	caches, err := rig.UsageOf(rig.PidsOf(t.world.WithRole(starling.RoleCache)))
	res.CacheRSSMB = caches.RssMaxMB * (1 << 20) / 1e6
	return err
}

func (t *wanTransfer) region(i int, built time.Time, copyBytes float64) WANRegion {
	var uploadS float64
	for _, times := range t.deployment.Times {
		uploadS = max(uploadS, float64(times.UploadMS)/1000)
	}
	in, placedS, bytes := t.inbound(i), t.stored[i].reached(1), float64(t.Bytes)
	return WANRegion{
		Name:       rig.RegionName(i),
		Goodput:    Goodput{t.stored[i].sustainedMbit(bytes), bytes / rig.BytesPerMbit / (placedS - uploadS)},
		WireMbit:   t.wire[i].sustainedMbit(t.wire[i].growth()),
		PlacedS:    placedS - built.Sub(t.began).Seconds(),
		WireCopies: float64(in.Bytes) / copyBytes,
		HomeCopies: float64(t.net.Counters(0, i).Bytes-t.before[0][i].Bytes) / copyBytes,
		Lost:       float64(in.Lost) / float64(in.Packets),
		Overflowed: float64(in.Overflowed) / float64(in.Packets),
	}
}

// cpuSeconds returns the CPU time used so far, by role.
func (r *wanRun) cpuSeconds() (map[string]float64, error) {
	own, err := rig.OwnCost()
	if err != nil {
		return nil, err
	}
	out := map[string]float64{"bench": own.Cpu.Seconds()}
	for _, p := range r.world.Procs {
		u, err := rig.UsageOf([]int{p.PID()})
		if err != nil {
			return nil, err
		}
		out[string(p.Role)] += u.CpuS
	}
	return out, nil
}

// WANPrediction is what the simulator predicts from a run's parameters alone. It assumes that the CPU keeps up.
type WANPrediction struct {
	Goodput
	HomeCopies   float64 `json:"home_copies"`   // without packet headers
	SustainedOff float64 `json:"sustained_off"` // measured over simulated, less 1
	OverallOff   float64 `json:"overall_off"`
}

// predict simulates the replication of a pushed artifact, and compares it with a measurement.
func (c *WANConfig) predict(ctx context.Context, measured Goodput) (*WANPrediction, error) {
	chunks, bytes := max(1, c.Bytes/distribute.SimulatedChunk), float64(c.Bytes)
	res, err := swarmsim.Replication{
		Regions: c.Regions, Caches: c.Caches, Chunks: slices.Repeat([]int{int(c.Bytes / chunks)}, int(chunks)),
		HomeRate: int64(c.UplinkMbit) * rig.BytesPerMbit,
		Path: func(from, to int) swarmsim.Path {
			l := c.link(from, to)
			return swarmsim.Path{RTT: 2 * l.Delay, Loss: l.Loss, Rate: int64(l.Mbit * rig.BytesPerMbit)}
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
		p.OverallMbit = min(p.OverallMbit, bytes/rig.BytesPerMbit/held.last().seconds)
	}
	p.SustainedOff, p.OverallOff = measured.SustainedMbit/p.SustainedMbit-1, measured.OverallMbit/p.OverallMbit-1
	return p, nil
}
