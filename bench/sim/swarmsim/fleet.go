package swarmsim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Fleet is one artifact on its way to the machines of several regions, in cells, by the
// regions' caches. The home region's caches hold it at first. Each other region's caches
// get it as Replication describes, each chunk once, by the cache that
// its digest puts first; the cache that is second gets it from the first. Machines fetch
// from the beginning: what their caches lack still, they wait for.
//
// The caches are simulated first, which gives when each chunk is where; then each cell, a
// world of its own, with its part of the caches' links: as much as it gets when all want as
// much. So the result is the same however many are simulated at once. Zero fields take the
// defaults given.
//
// Chunks may be larger than cutting makes them, which lengthens the start and the end.
type Fleet struct {
	Seed         uint64
	Regions      int // 1..MaxRegions; default 1
	Cells        int // in each region; default 1
	CellMachines int // in each cell; default 1,250
	RackMachines int // in each rack, cells having racks of their own; default 40
	Caches       int // in each region; default 8
	Replicas     int // caches that hold a chunk; default 2
	Chunks       int // of the artifact; default 500
	ChunkBytes   int // mean; default 1 MiB. Sizes vary as content-defined cutting has it

	// Rates in bytes a second.
	MachineRate int64 // each way; default 125 MB/s (1 Gbit/s)
	CacheRate   int64 // each way; default 1.25 GB/s
	RackRate    int64 // of a rack's link, each way; 0: not a bottleneck
	WANRate     int64 // of each region's link to the others, each way; default 250 MB/s
	HomeRate    int64 // of the home's uplink, which all regions share; 0: not a bottleneck

	// CPUPerGB is the CPU seconds that an agent needs to receive a GB and send it on. With the number of cores
	// it limits the agent's rate in each direction. 0: no limit.
	CPUPerGB   float64
	Cores      int // of a machine's agent; default 1
	CacheCores int // default 8

	// WANLatency is the farthest region's from the home, one way; the others' lie evenly
	// between a quarter of it and the whole. Default 80 ms. Two other regions are as far apart
	// as the farther of them is from the home.
	WANLatency time.Duration
	WANLoss    float64 // probability for each packet, up to MaxLoss

	Startup  bool // see Config
	Faults   Faults
	Limit    time.Duration // of virtual time; default 24 h
	Parallel int           // cells or regions simulated at once, each by one goroutine; default 1
	// Together simulates the cells of a region, and its caches, in one world, event by event:
	// cells queue at the caches behind each other. It takes several times as long.
	Together bool
	// Sample simulates only so many cells of each region, for a look in a part of the time: they
	// have the part of the caches' links that is theirs among all. 0: all; not with Together.
	Sample int
	// SlowestRegion simulates machines only in the region whose caches are filled last.
	// Replication still involves all regions.
	SlowestRegion bool
	// Progress, if not nil, is told how many of so many chunks have come to machines. It is
	// called from one goroutine at a time.
	Progress func(done, total float64)
}

// MaxRegions bounds a fleet.
const MaxRegions = 100

const (
	fleetCacheSlots = 8    // as blobcache.Server has
	fleetCacheQueue = 1024 // likewise
	fleetPulling    = 16   // chunks of 1 MiB, that a cache asks of one place at once, as replicator.Replicator has
	quanta          = 4    // of a chunk; links take turns between them
	quantumLeast    = 64 << 10
)

func (f *Fleet) setDefaults() {
	def(&f.Regions, 1)
	def(&f.Cells, 1)
	def(&f.CellMachines, 1250)
	def(&f.RackMachines, 40)
	def(&f.Caches, 8)
	def(&f.Replicas, 2)
	def(&f.Chunks, 500)
	def(&f.ChunkBytes, 1<<20)
	def(&f.MachineRate, 125_000_000)
	def(&f.CacheRate, 1_250_000_000)
	def(&f.WANRate, 250_000_000)
	def(&f.WANLatency, 80*time.Millisecond)
	def(&f.Cores, 1)
	def(&f.CacheCores, 8)
	def(&f.Limit, 24*time.Hour)
	def(&f.Parallel, 1)
	def(&f.Sample, f.Cells)
}

func (f *Fleet) validate() error {
	switch {
	case f.Regions < 1 || f.Regions > MaxRegions:
		return fmt.Errorf("sim: %d regions: want 1 to %d", f.Regions, MaxRegions)
	case f.Cells < 1 || f.CellMachines < 1 || f.CellMachines > MaxMachines/f.Cells:
		return fmt.Errorf("sim: %d cells of %d machines: want 1 to %d machines in a region", f.Cells, f.CellMachines, MaxMachines)
	case f.Caches < 1 || f.Replicas < 1:
		return errors.New("sim: a region without a cache, or a chunk that none holds")
	case f.Sample < 1 || f.Sample > f.Cells || f.Together && f.Sample < f.Cells:
		return fmt.Errorf("sim: a sample of %d cells of %d, which is not for cells together", f.Sample, f.Cells)
	case f.WANRate < 0 || f.HomeRate < 0 || f.WANLatency < 0:
		return errors.New("sim: a rate or latency between regions is negative")
	case !(f.CPUPerGB >= 0) || f.Cores < 1 || f.CacheCores < 1:
		return errors.New("sim: a CPU cost or a number of cores is negative")
	case f.Parallel < 1:
		return errors.New("sim: want at least one world simulated at a time")
	}
	cfg := f.world(0, f.Cells)
	return cfg.validate()
}

// world is the configuration of so many cells.
func (f *Fleet) world(seed uint64, cells int) Config {
	machine := f.cpuLimited(f.MachineRate, f.Cores)
	cfg := Config{
		Seed:     seed,
		Machines: cells * f.CellMachines, Cells: cells, RackMachines: f.RackMachines,
		Chunks: f.Chunks, ChunkBytes: f.ChunkBytes, VarySizes: true,
		UpRate: machine, DownRate: machine, Caches: f.Caches, CacheRate: f.cpuLimited(f.CacheRate, f.CacheCores), RackRate: f.RackRate,
		Replicas: f.Replicas, CacheSlots: fleetCacheSlots, CacheQueue: fleetCacheQueue,
		QuantumBytes: max(quantumLeast, f.ChunkBytes/quanta), Faults: f.Faults, Limit: f.Limit, Startup: f.Startup,
	}
	cfg.setDefaults()
	return cfg
}

// cpuLimited is the part of a link's rate that an agent with so many cores can use.
func (f *Fleet) cpuLimited(rate int64, cores int) int64 {
	if f.CPUPerGB == 0 {
		return rate
	}
	return int64(min(float64(rate), float64(cores)*1e9/f.CPUPerGB))
}

// replication is the traffic between regions. It gets its part of the caches' links, beside the cells'.
func (f *Fleet) replication() Replication {
	w := world{cfg: f.world(f.Seed, 1), site: site{content: f.Seed}}
	part := func(copies int) int64 {
		return max(1, w.cfg.CacheRate*int64(f.Caches*copies)/int64(copies+f.Cells))
	}
	r := Replication{
		Regions: f.Regions, Caches: f.Caches, HomeRate: part(f.Regions - 1), RegionRate: min(f.WANRate, part(1)),
		Path: func(from, to int) Path {
			return Path{RTT: 2 * f.latency(max(from, to)), Loss: f.WANLoss, Rate: f.WANRate}
		},
	}
	if f.HomeRate > 0 {
		r.HomeRate = min(r.HomeRate, f.HomeRate)
	}
	for _, c := range w.newJob(0, Job{Chunks: f.Chunks, ChunkBytes: f.ChunkBytes}).chunks {
		r.Chunks = append(r.Chunks, c.Size)
	}
	return r
}

// latency is a region's from the home.
func (f *Fleet) latency(region int) time.Duration {
	if f.Regions == 2 {
		return f.WANLatency
	}
	return f.WANLatency/4 + f.WANLatency*3/4*time.Duration(region-1)/time.Duration(f.Regions-2)
}

// Run simulates until the last machine that can finish has done so, or ctx ends.
func (f Fleet) Run(ctx context.Context) (FleetResult, error) {
	f.setDefaults()
	if err := f.validate(); err != nil {
		return FleetResult{}, err
	}
	wan, err := f.replication().Run(ctx)
	if err != nil {
		return FleetResult{}, err
	}
	regions := f.simulatedRegions(wan)
	r := fleetRun{
		Fleet: f, regions: regions, wan: wan, free: make(chan struct{}, f.Parallel),
		meter: meter{told: f.Progress, total: float64(len(regions) * f.Sample * f.CellMachines * f.Chunks)},
	}
	if f.Together {
		r.together(ctx)
	} else {
		r.apart(ctx)
	}
	if err := ctx.Err(); err != nil {
		return FleetResult{}, fmt.Errorf("sim: broken off: %w", err)
	}
	return r.result(), nil
}

func (f *Fleet) simulatedRegions(wan ReplicationResult) []int {
	all, slowest := make([]int, f.Regions), 0
	for n := range all {
		all[n] = n
		if slices.Max(wan.Arrivals[n]) > slices.Max(wan.Arrivals[slowest]) {
			slowest = n
		}
	}
	if f.SlowestRegion {
		return []int{slowest}
	}
	return all
}

// fleetRun is one run of a fleet.
type fleetRun struct {
	Fleet
	free    chan struct{} // a place for each world that may run
	meter   meter
	regions []int // whose machines are simulated
	wan     ReplicationResult
	parts   [][]part // by region
}

// site returns a region's place.
func (r *fleetRun) site(number, cell int) site {
	at := site{
		number: number, first: int32((number*r.Cells + cell) * r.CellMachines), content: r.Seed,
		pulling: max(1, fleetPulling<<20/r.ChunkBytes), progress: r.meter.add,
	}
	if number > 0 {
		at.arrivals = r.wan.Arrivals[number]
	}
	return at
}

// begin makes the places of what comes out.
func (r *fleetRun) begin(partsEach int) {
	for range r.Regions {
		r.parts = append(r.parts, make([]part, partsEach))
	}
}

// together simulates each region as one world.
func (r *fleetRun) together(ctx context.Context) {
	r.begin(1)
	var wg sync.WaitGroup
	for _, n := range r.regions {
		r.spawn(ctx, &wg, func() {
			w := newWorld(r.world(draw(r.Seed, uint64(n)), r.Cells), r.site(n, 0))
			w.run(ctx)
			r.parts[n][0] = w.part()
		})
	}
	wg.Wait()
}

// apart simulates the caches of all regions, then every cell.
func (r *fleetRun) apart(ctx context.Context) {
	r.begin(r.Sample)
	var wg sync.WaitGroup
	for _, n := range r.regions {
		at, others := r.site(n, 0), int(math.Round(float64(r.wan.Sent[n])/float64(r.Chunks*r.ChunkBytes)))
		if n > 0 {
			others += r.Replicas - 1
			w := r.caches(ctx, at, others, r.Cells)
			at.stocked, at.arrivals = w.stockedAt(), nil
		}
		for c := range r.Sample {
			r.spawn(ctx, &wg, func() {
				at := at
				at.first = r.site(n, c).first
				cfg := r.world(draw(r.Seed, uint64(n), uint64(c)), 1)
				cfg.CacheRate = max(1, cfg.CacheRate/int64(r.Cells+others))
				w := newWorld(cfg, at)
				w.run(ctx)
				r.parts[n][c] = w.part()
			})
		}
	}
	wg.Wait()
}

// caches simulates the caches of a region alone, with the part of their links that is left
// for others copies beside those for the cells.
func (r *fleetRun) caches(ctx context.Context, at site, others, cells int) *world {
	cfg := r.world(r.Seed, 1)
	cfg.Machines = 0
	cfg.CacheRate = max(1, cfg.CacheRate*int64(max(others, 1))/int64(max(others, 1)+cells))
	w := newWorld(cfg, at)
	w.run(ctx)
	return w
}

// spawn runs f in a goroutine of its own, when there is a place.
func (r *fleetRun) spawn(ctx context.Context, wg *sync.WaitGroup, f func()) {
	wg.Go(func() {
		r.free <- struct{}{}
		defer func() { <-r.free }()
		if ctx.Err() == nil {
			f()
		}
	})
}

// meter adds up progress.
type meter struct {
	mu    sync.Mutex
	told  func(done, total float64)
	done  float64
	total float64
}

func (m *meter) add(chunks int64) {
	if m.told == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done += float64(chunks)
	m.told(m.done, m.total)
}
