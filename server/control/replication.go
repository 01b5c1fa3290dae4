package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// maxTransferTime keeps an estimate for a stalled link from overflowing.
	maxTransferTime = 1000 * time.Hour
	// maxReplicateOverheadMS is how much of past replication times is attributed to coordination, not to bytes.
	maxReplicateOverheadMS = 1000
)

// Replication is the input for estimating how long an artifact takes to reach its regions.
type Replication struct {
	// Missing has the bytes that each region lacks. Regions that hold the artifact, its origin included, have 0.
	Missing map[string]int64
	Links   []starling.RegionLink
}

// transfer is the estimate for one region.
type transfer struct {
	region                string
	bytes, bytesPerSecond int64
}

// duration is 0 if nothing is missing or the rate is unknown.
func (t transfer) duration() time.Duration {
	if t.bytesPerSecond == 0 {
		return 0
	}
	seconds := min(float64(t.bytes)/float64(t.bytesPerSecond), maxTransferTime.Seconds())
	return time.Duration(seconds * float64(time.Second))
}

func (t transfer) String() string {
	return fmt.Sprintf("region %s needs about %s for %.1f MB (before compression) at the measured %s",
		t.region, Brief(t.duration().Round(time.Second)), float64(t.bytes)/1e6, units.FormatRate(t.bytesPerSecond))
}

// transferTo estimates the best case for a region. It fetches from all others that take
// part at once, but no faster than the artifact leaves the regions that hold it.
func (r Replication) transferTo(region string) transfer {
	var inbound, fromHolders int64
	for _, l := range r.Links {
		missing, takesPart := r.Missing[l.From]
		if !takesPart || r.Missing[l.To] == 0 {
			continue
		}
		if l.To == region {
			inbound += l.BytesPerSecond
		}
		if missing == 0 {
			fromHolders += l.BytesPerSecond
		}
	}
	return transfer{region, r.Missing[region], min(inbound, fromHolders)}
}

// atGate returns the transfer whose end opens the gate of d, and the slower ones.
func (r Replication) atGate(d *starling.Deployment) (gate transfer, slower []transfer) {
	future := *d
	future.Regions = slices.Clone(d.Regions)
	transfers := map[string]transfer{}
	for _, p := range d.Regions {
		transfers[p.Name] = r.transferTo(p.Name)
	}
	slices.SortStableFunc(future.Regions, func(a, b starling.Placing) int {
		return cmp.Compare(transfers[a.Name].duration(), transfers[b.Name].duration())
	})
	for i, p := range future.Regions {
		if future.GateOpen() {
			slower = append(slower, transfers[p.Name])
		} else {
			gate, future.Regions[i].Placed = transfers[p.Name], true
		}
	}
	return gate, slower
}

// Estimate revises the replicate stage of p, the plan of d, from measured rates, and warns if d
// would need more than the time left until its deadline. Without measurements p stays as it is.
func (r Replication) Estimate(d *starling.Deployment, p *starling.Plan, left time.Duration) {
	gate, slower := r.atGate(d)
	for _, t := range slower {
		if t.duration() > left {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s and would miss the deadline in %s; the gate opens without it", t, Brief(left)))
		}
	}
	if gate.duration() == 0 {
		return
	}
	unmeasured := slices.ContainsFunc(d.Regions, func(p starling.Placing) bool {
		t := r.transferTo(p.Name)
		return t.bytes > 0 && t.bytesPerSecond == 0
	})
	for i, past := range p.Stages {
		ms := max(gate.duration().Milliseconds(), min(past.MS, maxReplicateOverheadMS))
		// Past deployments are the only evidence about a region without measurements.
		if past.Stage == starling.StageReplicate && (!unmeasured || ms > past.MS) {
			p.Stages[i] = starling.StageEstimate{Stage: past.Stage, MS: ms, Basis: "links"}
			p.TotalMS += ms - past.MS
		}
	}
	if need := gate.duration() + otherStages(d, p.Stages); need > left {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the deadline in %s cannot be met: %s, and the whole deployment about %s; raise deploy.deadline",
			Brief(left), gate, Brief(need.Round(time.Second))))
	}
}

// otherStages estimates the stages that d has not begun, except replication. It
// ignores the history of other apps, which is too weak a reason for a warning.
func otherStages(d *starling.Deployment, stages []starling.StageEstimate) time.Duration {
	current := slices.IndexFunc(stages, func(e starling.StageEstimate) bool { return e.Stage == stageOf(d.Phase) })
	var ms int64
	for _, e := range stages[current+1:] {
		switch {
		case e.Stage == starling.StageReplicate:
		case e.Basis == "app":
			ms += e.MS
		case e.Stage == starling.StageRollout:
			ms += bakesMS(d)
		}
	}
	return time.Duration(ms) * time.Millisecond
}

// UploadedBytes is the median of what the app's own builds added to the caches; 0 if there were none.
func (p *Past) UploadedBytes() int64 {
	n, _ := p.medianOwn(func(d *starling.Deployment) (int64, bool) { return d.Bytes.New, Built(d) })
	return n
}

// RemainingBytes estimates from chunk counts how much of an artifact of the given size a region lacks.
func RemainingBytes(p starling.Placing, size int64) int64 {
	if p.ChunksTotal <= 0 {
		return size
	}
	done := min(max(p.ChunksDone, 0), p.ChunksTotal)
	return int64(float64(size) * float64(p.ChunksTotal-done) / float64(p.ChunksTotal))
}

// whyTransfer describes the active links into a region and the time that it still needs.
// The result is empty, or sentences with a leading space.
func (c *Deciding) whyTransfer(links []starling.RegionLink, region string, progress starling.Placing) string {
	var sources []string
	t := transfer{region: region}
	for _, l := range links {
		if l.To != region || !l.Active || l.BytesPerSecond == 0 {
			continue
		}
		t.bytesPerSecond += l.BytesPerSecond
		text := units.FormatRate(l.BytesPerSecond) + " from " + l.From
		if l.RTTMS > 0 {
			text += fmt.Sprintf(" (round trip %.1f ms, loss %.2f %%)", l.RTTMS, 100*l.Loss)
		}
		sources = append(sources, text)
	}
	if len(sources) == 0 {
		return ""
	}
	text := " It receives " + Named(sources, "") + "."
	a, ok := c.View.Artifact(c.Dep.Artifact)
	if !ok || progress.ChunksTotal <= 0 {
		return text
	}
	t.bytes = RemainingBytes(progress, a.Bytes)
	text += " At that rate the rest takes about " + Brief(max(t.duration().Round(time.Second), time.Second))
	if left := max(c.Dep.Deadline.Sub(c.Obs.Now), 0); t.duration() > left {
		text += ", but the deadline is in " + Brief(left.Truncate(time.Second))
	}
	return text + "."
}

// LinksInto returns the links into the given regions, except into those that do not answer.
func (r *LeaderState) LinksInto(regions []starling.Placing, now time.Time) []starling.RegionLink {
	var out []starling.RegionLink
	for _, p := range regions {
		if p.Name == r.Conf.Region {
			out = append(out, r.Caches.Links(p.Name, now)...)
		} else if st, ok := r.Dirs.Status(p.Name, now); ok {
			out = append(out, st.Links...)
		}
	}
	return out
}
