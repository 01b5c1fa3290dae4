package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// portsTaken returns the requested ports that other apps' goals use on live machines that match sel, each with the
// first such app and one machine. Ports allocated from a machine's range are not known here; agents check those.
func (r *LeaderState) portsTaken(v raftfsm.View, q *rpc.ReadinessRequest, sel starling.Selector, now time.Time) []rpc.PortTaken {
	if len(q.Ports) == 0 {
		return nil
	}
	type rival struct {
		rpc.PortTaken
		sel starling.Selector
	}
	var rivals []rival
	for _, g := range r.goals(v) {
		if g.App == q.App || g.Artifact.IsZero() || !slices.ContainsFunc(g.Deploy.FixedPorts(), func(port int) bool { return slices.Contains(q.Ports, port) }) {
			continue
		}
		targets, err := starling.StoredSelector(g.Deploy.Placement())
		if err != nil { // machines keep the app running, and detect the conflict themselves
			continue
		}
		for _, port := range g.Deploy.FixedPorts() {
			if slices.Contains(q.Ports, port) {
				rivals = append(rivals, rival{rpc.PortTaken{Port: port, App: g.App}, targets})
			}
		}
	}
	if len(rivals) == 0 {
		return nil
	}
	look := func(n *starling.Node) {
		if !n.Alive || !sel.Matches(n) {
			return
		}
		for i := range rivals {
			if c := &rivals[i]; (c.Machine == "" || n.Name < c.Machine) && c.sel.Matches(n) {
				c.Machine = n.Name
			}
		}
	}
	r.Cells.EachMachine(now, look)
	var out []rpc.PortTaken
	for _, c := range rivals {
		if c.Machine != "" {
			out = append(out, c.PortTaken)
		}
	}
	slices.SortFunc(out, func(a, b rpc.PortTaken) int { return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.App, b.App)) })
	return slices.CompactFunc(out, func(a, b rpc.PortTaken) bool { return a.Port == b.Port })
}
