package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Why shows a deployment as its home's leader knows it.
func (s Style) Why(y *starling.Why) string {
	since, took, verb := "", "; took: "+stagesOf(y.Timings), "is"
	if !y.Phase.Terminal() {
		since = " for " + MS(y.PhaseMS)
	}
	reason, answer, brief := y.Reason, y.Answer, s.Terminal && concernsRelease(y)
	if brief {
		reason, answer = y.Decision(), y.BriefAnswer()
	}
	if brief || s.Terminal && y.Timings == (starling.Timings{}) {
		took = ""
	}
	if brief && y.Phase == starling.PhaseSucceeded && y.Standing.Undo != "" {
		took = ". A release was rolled back automatically:"
	}
	if s.Terminal && (y.Phase == starling.PhaseFailed || y.Phase == starling.PhaseSucceeded) {
		verb = "has"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s of %s %s %s%s%s\n", y.Deployment, y.App, verb, y.Phase, since, took)
	standing := withLoggedError(y.Standing, y)
	leads := s.Terminal && standing.Output != "" || brief && standing.Failure != ""
	if leads {
		b.WriteString(s.failure(standing))
	} else if reason != "" {
		b.WriteString("  reason: " + s.indented(reason) + "\n")
	}
	b.WriteString(s.fenceLine(y.Fence))
	if leads && y.Phase.Terminal() && len(y.Ailments) == 0 {
		answer = y.TerseAnswer()
	}
	for _, sentence := range answer {
		b.WriteString("  " + OneLine(sentence) + "\n")
	}
	switch traffic := TrafficLines(y.Traffic); {
	case brief:
		return b.String() + startingAdvice(y) + traffic + failedMachinesText(y.Machines.Samples, y.Standing.Failure != "")
	case s.Terminal && !reachedRegions(y):
		return b.String() + traffic + s.namedMachines(&y.Machines)
	default:
		sources := s.bytesTable(y.Bytes, "between regions", HumanBytes(y.Bytes.WAN), "artifact", HumanBytes(y.Bytes.Artifact))
		return b.String() + traffic + "\n" + sources + "\n" + s.regionTable(y) + s.Links(y.Links) + s.namedMachines(&y.Machines)
	}
}

// fenceLine says what a failed or cancelled deployment took back. f may be nil.
func (s Style) fenceLine(f *starling.Fence) string {
	switch {
	case f == nil:
	case !s.Terminal:
		return "  " + fenceText(f) + "\n"
	case !f.Goal.IsZero():
		return fmt.Sprintf("  release %d was withdrawn\n", f.Generation.Number())
	}
	return ""
}

func (s Style) regionTable(y *starling.Why) string {
	return s.Table("REGION\tPLACED\tCHUNKS\tSTAGED\tHEALTHY\tFAILED\tCACHES\tPEERS\tWAN\tHEARD", func(row func(...any)) {
		for _, r := range y.Regions {
			if !r.Heard {
				row(r.Name, r.Placed, fmt.Sprintf("%d/%d", r.ChunksDone, r.ChunksTotal), "-", "-", "-", "-", "-", "-", "-")
				continue
			}
			row(r.Name, r.Placed, fmt.Sprintf("%d/%d", r.ChunksDone, r.ChunksTotal), fmt.Sprintf("%d/%d", r.Staged, r.Target), r.Healthy, r.Failed,
				HumanBytes(r.Bytes.CacheOut), HumanBytes(r.Bytes.Peer), HumanBytes(r.Bytes.WAN), MS(r.SilentMS)+" ago")
		}
	})
}

// namedMachines shows the machines that counts name.
func (s Style) namedMachines(c *starling.Counts) string {
	var b strings.Builder
	if len(c.Slowest) > 0 {
		b.WriteString("\n" + s.Table("SLOWEST\tREGION\tFETCH\tMOSTLY", func(row func(...any)) {
			for _, m := range c.Slowest {
				row(m.Node, m.Region, MS(m.FetchMS), inWords(boundWords, m.Bound))
			}
		}))
	}
	if len(c.Distrusted) > 0 {
		b.WriteString("\n" + s.Table("DISTRUSTED\tREGION\tBY\tBECAUSE IT", func(row func(...any)) {
			for _, a := range c.Distrusted {
				row(nameOf(a.Node, a.Cache), a.Region, a.By+AndMore(max(0, a.Accusers-1)), a.Reason)
			}
		}))
	}
	for _, f := range c.Samples {
		fmt.Fprintf(&b, "failed: %s/%s: %s\n", f.Region, f.Node, s.indented(f.Reason))
	}
	return b.String()
}

// reachedRegions reports whether the tables of transfers and regions have anything to show.
func reachedRegions(y *starling.Why) bool {
	began := func(r starling.RegionWhy) bool { return r.Heard || r.Placed || r.ChunksTotal > 0 }
	return y.Bytes != (starling.Bytes{}) || slices.ContainsFunc(y.Regions, began)
}

func stagesOf(t starling.Timings) string {
	approval := ""
	if t.ApprovalMS > 0 {
		approval = ", approval " + MS(t.ApprovalMS)
	}
	return fmt.Sprintf("queued %s, build %s, replicate %s, stage %s%s, roll-out %s", MS(t.QueuedMS), MS(t.BuildMS), MS(t.ReplicateMS), MS(t.StageMS), approval, MS(t.RolloutMS))
}

func nameOf(node string, cache bool) string {
	if cache {
		return node + " (cache)"
	}
	return node
}

// bytesTable is the table of bytes by source.
func (s Style) bytesTable(b starling.Bytes, more ...any) string {
	rows := []struct {
		name string
		n    int64
	}{
		{"caches", b.CacheOut}, {"same rack", b.PeerRack}, {"same zone", b.PeerZone}, {"same region", b.PeerRegion},
		{"own disk", b.Local},
	}
	var all int64
	for _, r := range rows {
		all += r.n
	}
	return s.Table("FROM\tBYTES\tSHARE", func(row func(...any)) {
		for _, r := range rows {
			row(r.name, HumanBytes(r.n), Percent(r.n, all))
		}
		for i := 0; i+1 < len(more); i += 2 {
			row(more[i], more[i+1], "")
		}
	})
}
