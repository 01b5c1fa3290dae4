package setup

import (
	"errors"
	"slices"
	"sync"
	"syscall"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/reconnect"
)

// StoreActivity is what the object store shows of a region's servers.
type StoreActivity int

// The kinds of StoreActivity.
const (
	StoreMayBeActive StoreActivity = iota // a recent snapshot is later than the selected one, or nothing is known
	StoreUnchanged                        // the selected snapshot is the region's latest
	StoreAbandoned                        // even an idle region would have written another snapshot by now
)

// serversAreGone reports whether there is evidence that the servers at addrs have stopped. Timeouts alone are none,
// because this host may be isolated from a running region, which would then exist twice.
func (identify probe) serversAreGone(addrs []string, store StoreActivity) bool {
	switch store {
	case StoreAbandoned:
		return identify.allFailWith(errNoAgent, addrs)
	case StoreUnchanged:
		return identify.allFailWith(syscall.ECONNREFUSED, addrs)
	default:
		return false
	}
}

// allFailWith probes addrs concurrently. It returns false if there are none.
func (identify probe) allFailWith(want error, addrs []string) bool {
	matches := make([]bool, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			_, err := identify(addr)
			matches[i] = errors.Is(err, want)
		})
	}
	wg.Wait()
	return len(addrs) > 0 && !slices.Contains(matches, false)
}

func isOrphanedCell(c starling.RestoreChange) bool { return c.Kind == "machines" }

// separateLostCells takes the cells that were lost with the servers out of risks. Their machines stay in the roster,
// so that the leader contacts those that return.
func (identify probe) separateLostCells(
	state raftfsm.View, store StoreActivity, risks []starling.RestoreChange,
) (lost, remaining []starling.RestoreChange) {
	if !slices.ContainsFunc(risks, isOrphanedCell) || !identify.serversAreGone(serverAddresses(state), store) {
		return nil, risks
	}
	for _, c := range risks {
		if isOrphanedCell(c) && identify.allFailWith(errNoAgent, reconnect.Absent(slices.Collect(state.MachinesOf(c.Name)))) {
			c.Detail = "the machines of this cell do not answer; remove those that will not return with `starling node remove NAME`"
			lost = append(lost, c)
		} else {
			remaining = append(remaining, c)
		}
	}
	return lost, remaining
}

func serverAddresses(state raftfsm.View) (addrs []string) {
	d := state.Directory()
	if d == nil {
		return nil
	}
	for _, n := range d.Nodes {
		if n.Has(starling.RoleServer) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}
