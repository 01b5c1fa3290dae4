package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// QueueConfig measures job cycles: a client submits a job, leases one, and ends it, and
// begins again at once. Each step is acknowledged durably before the next: committed by
// Raft here (every server syncs its log to disk), by PostgreSQL with its default settings there.
type QueueConfig struct {
	Bin      string        // the starling binary
	Servers  int           // 1, 3 or 5, each a process
	Clients  []int         // numbers of clients to measure with, each 1 to MaxQueueClients
	Duration time.Duration // of each measurement
	Rounds   int           // of each system, in turns; the results are medians
	Dir      string        // where both systems put their data
	Compare  []string      // systems to measure beside it: "postgres"
	Tell     trial.Progress
}

// Bounds of QueueConfig.
const (
	MaxQueueClients = 1024
	maxQueueRounds  = 20
	queueWarmUp     = time.Second // before each measurement
)

// QueueResult is its result.
type QueueResult struct {
	Servers  int            `json:"servers"`
	Rounds   int            `json:"rounds"`
	Computer trial.Computer `json:"computer"`
	Postgres string         `json:"postgres,omitempty"` // version
	Results  []QueuePoint   `json:"results"`

	latencies []rig.Latencies // of our cycles, for the report
}

// QueuePoint is the result with one number of clients, medians of the rounds.
type QueuePoint struct {
	Clients int     `json:"clients"`
	Cycles  float64 `json:"cycles_per_s"`
	// PostgresCycles is nil unless PostgreSQL was measured.
	PostgresCycles *float64 `json:"postgres_cycles_per_s,omitempty"`

	CycleMS  rig.Quantile `json:"cycle_ms"`  // of the round whose cycles_per_s is the median
	SubmitMS rig.Quantile `json:"submit_ms"` // its first step
	Failures int64        `json:"failures"`  // its cycles that a change of leader ended
	// Entries is Raft log entries per second; most hold several commands.
	Entries            float64 `json:"raft_entries_per_s"`
	CommandsPerEntry   float64 `json:"commands_per_entry"` // of the clients' commands
	CPUMSPerCycle      float64 `json:"cpu_ms_per_cycle"`   // of all servers
	ClientMSPerCycle   float64 `json:"client_cpu_ms_per_cycle"`
	PostgresCPUMS      float64 `json:"postgres_cpu_ms_per_cycle,omitempty"` // of its server
	PostgresCycleMS    float64 `json:"postgres_cycle_ms_mean,omitempty"`
	CyclesMin          float64 `json:"cycles_per_s_min"` // of the rounds
	CyclesMax          float64 `json:"cycles_per_s_max"`
	PostgresCyclesLow  float64 `json:"postgres_cycles_per_s_min,omitempty"`
	PostgresCyclesHigh float64 `json:"postgres_cycles_per_s_max,omitempty"`
}

// queueSample is one measurement of one system.
type queueSample struct {
	cycles           float64 // per second
	cycleMS          rig.Quantile
	submitMS         rig.Quantile
	meanMS           float64
	failures         int64
	latencies        *hdrhistogram.Histogram // of cycles, in microseconds; nil: not kept
	entries          float64                 // per second
	cpuMS, clientsMS float64                 // per cycle
}

// Check refuses what cannot be measured.
func (c *QueueConfig) Check() error {
	for _, name := range c.Compare {
		if name != "postgres" {
			return starling.Invalidf("--compare", "%.40q is not known, only postgres is", name)
		}
	}
	if len(c.Clients) == 0 {
		return starling.Invalidf("--clients", "is empty: name numbers of clients, like 1,16,64,512")
	}
	return cmp.Or(
		trial.Between("--duration", c.Duration, 100*time.Millisecond, 10*time.Minute),
		trial.Between("--rounds", c.Rounds, 1, maxQueueRounds),
		trial.Between("--clients", slices.Min(c.Clients), 1, MaxQueueClients),
		trial.Between("--clients", slices.Max(c.Clients), 1, MaxQueueClients),
	)
}

// Run measures the systems in turns; while one is measured the other does not run.
func (c QueueConfig) Run(ctx context.Context) (*QueueResult, error) {
	res := &QueueResult{Servers: c.Servers, Rounds: c.Rounds, Computer: trial.ThisComputer()}
	var pg *postgres
	if len(c.Compare) > 0 {
		var err error
		if pg, err = findPostgres(ctx); err != nil {
			return nil, err
		}
		res.Postgres = pg.version
	}
	ours, theirs := map[int][]queueSample{}, map[int][]queueSample{}
	for range c.Rounds {
		if err := c.round(ctx, ours); err != nil {
			return nil, err
		}
		if pg == nil {
			continue
		}
		if err := pg.round(ctx, c, theirs); err != nil {
			return nil, fmt.Errorf("postgres: %w", err)
		}
	}
	for _, n := range c.Clients {
		res.Results = append(res.Results, queuePoint(n, ours[n], theirs[n]))
		if s, _, _ := medianSample(ours[n]); s.latencies != nil {
			res.latencies = append(res.latencies, rig.Latencies{Title: fmt.Sprintf("cycles of %d clients", n), H: s.latencies})
		}
	}
	return res, nil
}

// queuePoint takes the sample with the median speed of each system.
func queuePoint(clients int, ours, theirs []queueSample) QueuePoint {
	s, low, high := medianSample(ours)
	p := QueuePoint{
		Clients: clients, Cycles: s.cycles, CyclesMin: low, CyclesMax: high, CycleMS: s.cycleMS, SubmitMS: s.submitMS, Failures: s.failures,
		Entries: s.entries, CPUMSPerCycle: s.cpuMS, ClientMSPerCycle: s.clientsMS,
	}
	if s.entries > 0 {
		p.CommandsPerEntry = stepsPerCycle * s.cycles / s.entries
	}
	if len(theirs) > 0 {
		s, low, high := medianSample(theirs)
		p.PostgresCycles, p.PostgresCyclesLow, p.PostgresCyclesHigh = &s.cycles, low, high
		p.PostgresCPUMS, p.PostgresCycleMS = s.cpuMS, s.meanMS
	}
	return p
}

// stepsPerCycle is how many commands, or transactions, a cycle takes.
const stepsPerCycle = 3

// medianSample returns the sample in the middle, the lower of two, and the extremes.
func medianSample(all []queueSample) (median queueSample, low, high float64) {
	cycles := func(s queueSample) float64 { return s.cycles }
	spread := rig.SpreadOf(all, cycles)
	return rig.MedianBy(all, cycles), spread.Min, spread.Max
}
