package ingress

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func processOf(e *starling.Endpoint) string { return cmp.Or(e.Process, starling.MainProcess) }

// fitForVisitors reports whether an endpoint passes its check, answers requests, and runs a release that was not rejected.
func fitForVisitors(e *starling.Endpoint) bool {
	return e.Health == starling.EndpointHealthy && e.Doubt == ""
}

// Choose decides which of an app's endpoints get visitors. Those are the fit ones or, if a process has none, the silent and
// doubted ones: a machine that is slow or switching serves more visitors than no machine. It modifies list.
func Choose(list []starling.Endpoint) []starling.Endpoint {
	served := map[string]bool{} // by process
	for i := range list {
		if e := &list[i]; fitForVisitors(e) && e.StaleSince.IsZero() {
			served[processOf(e)] = true
		}
	}
	for i := range list {
		e := &list[i]
		lastResort := e.Doubt != "" || e.Health == starling.EndpointSilent
		if e.GetsVisitors = fitForVisitors(e) || lastResort && !served[processOf(e)]; !e.GetsVisitors && e.Health == starling.EndpointHealthy {
			e.Health = starling.EndpointAiling
		}
	}
	return slices.DeleteFunc(list, func(e starling.Endpoint) bool { return e.Doubt == starling.DoubtSwitching && !e.GetsVisitors })
}

// Arriving returns the deployment whose files machines are switching to, or "".
func Arriving(g *starling.Goal, now time.Time) string {
	if g.Stage.AtLeast(starling.StageActivate) && g.Artifact != g.Previous && now.Before(g.Deadline) {
		return g.Deployment
	}
	return ""
}

// Pools returns the addresses that Choose gives visitors, by process. arriving is a result of Arriving. It modifies list.
func Pools(list []starling.Endpoint, arriving string) map[string]rpc.Pool {
	pools := map[string]rpc.Pool{}
	for _, e := range Choose(list) {
		if e.GetsVisitors {
			address := net.JoinHostPort(cmp.Or(e.ListenAddress, e.Address), strconv.Itoa(e.Port))
			p := pools[processOf(&e)]
			p.Addresses, p.Unconfirmed, p.Release = append(p.Addresses, address), !fitForVisitors(&e), cmp.Or(p.Release, e.Release)
			p.Mixed = p.Mixed || e.Release != cmp.Or(arriving, p.Release)
			pools[processOf(&e)] = p
		}
	}
	return pools
}

// Inherit fills missing pools from those of the last leader, and returns what may still be inherited later. An address that
// this leader has seen is not inherited again, so that it does not return after a drain.
func Inherit(pools, before map[string]rpc.Pool) map[string]rpc.Pool {
	unseen := map[string]rpc.Pool{}
	for process, old := range before {
		now, found := pools[process]
		seen := slices.Sorted(slices.Values(now.Addresses))
		rest := slices.DeleteFunc(slices.Clone(old.Addresses), func(a string) bool { _, ok := slices.BinarySearch(seen, a); return ok })
		if unseen[process] = (rpc.Pool{Addresses: rest, Unconfirmed: true}); !found && len(rest) > 0 {
			pools[process] = unseen[process]
		}
	}
	return unseen
}

// Merge joins the confirmed pools of several regions, or the others if there are none.
func Merge(pools []rpc.Pool) rpc.Pool {
	out := rpc.Pool{Unconfirmed: !slices.ContainsFunc(pools, func(p rpc.Pool) bool { return !p.Unconfirmed && len(p.Addresses) > 0 })}
	for _, p := range pools {
		if p.Unconfirmed == out.Unconfirmed {
			out.Addresses, out.Release = append(out.Addresses, p.Addresses...), cmp.Or(out.Release, p.Release)
			out.Mixed = out.Mixed || p.Mixed || p.Release != "" && p.Release != out.Release
		}
	}
	slices.Sort(out.Addresses)
	out.Addresses = slices.Compact(out.Addresses)
	return out
}
