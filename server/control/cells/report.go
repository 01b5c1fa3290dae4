package cells

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

const (
	maxGossipAddrBytes = 256     // a host name and a port
	maxHeldPerCell     = 256     // other releases on a cell's disks, of one app
	maxMachineBytes    = 1 << 44 // that a machine may say it moved for one goal
)

// checkCellReport bounds what a cell says of itself, and drops what makes no sense.
func checkCellReport(r *rpc.CellReport, region string) error {
	if len(r.Apps) > rpc.MaxReports {
		return starling.Invalidf("apps", "%d exceeds the limit of %d", len(r.Apps), rpc.MaxReports)
	}
	boundSlots(&r.Alive, &r.Suspected, &r.Left)
	boundBrokenSlots(r.Faults)
	if len(r.Versions) > rpc.MaxCellVersions {
		r.Versions = nil
	}
	r.Gossip = starling.Clip(r.Gossip, maxGossipAddrBytes)
	for i := range r.Apps {
		a := &r.Apps[i]
		boundSlots(&a.LastKnown.Staged, &a.LastKnown.Healthy, &a.LastKnown.Failed)
		a.Inventory, a.Traffic = boundInventory(a.Inventory), a.Traffic.Checked(starling.MaxCellMachines)
		a.Remarks = bounds.Remarks(a.Remarks, region)
		a.Stability = a.Stability.Checked(starling.MaxCellMachines)
		if err := bounds.CheckCounts(&a.Counts, region); err != nil {
			return err
		}
		if err := bounds.CheckFaults(a.Faults, a.Awaited); err != nil {
			return err
		}
		if a.Unheard < 0 || !bounds.ValidBuckets(a.Progress) || !bounds.ValidBuckets(a.Fetch) {
			return starling.Invalidf("apps", "invalid count for app %.80q", a.App)
		}
		a.Counts.Absent, a.Counts.Cordoned, a.Counts.AbsentSamples = 0, 0, nil // not a cell's to say
		if a.Ailing != nil {
			if a.Ailing.Machines <= 0 || a.Ailing.Machines > starling.MaxCellMachines {
				return starling.Invalidf("apps", "%d is not a valid count of unhealthy machines for app %.80q", a.Ailing.Machines, a.App)
			}
			a.Ailing.Samples = bounds.Samples(a.Ailing.Samples, region, starling.MaxReasonBytes)
		}
		if e := a.ProxyErrors; e != nil && (e.Count <= 0 || e.Machines <= 0 || e.Machines > starling.MaxCellMachines) {
			a.ProxyErrors = nil
		} else if e != nil {
			e.Example = starling.FailureSample{Node: starling.Clip(e.Example.Node, 63), Region: region, Reason: starling.Clip(e.Example.Reason, starling.MaxReasonBytes)}
		}
		if !a.Bytes.Within(maxMachineBytes * starling.MaxCellMachines) {
			a.Bytes = starling.Bytes{} // nonsense must not spoil the sums
		}
		a.Bytes.New, a.Bytes.WAN, a.Bytes.Artifact = 0, 0, 0 // nor these
		a.Users = starling.AddUsers(nil, a.Users)            // bounded
		for d, n := range a.Held {
			if n < 0 || len(a.Held) > maxHeldPerCell {
				delete(a.Held, d)
			}
		}
	}
	return nil
}

// boundSlots cuts bitmaps to the size of a cell.
func boundSlots(all ...*starling.Slots) {
	for _, s := range all {
		*s = (*s)[:min(len(*s), (starling.MaxCellMachines+7)/8)]
	}
}
