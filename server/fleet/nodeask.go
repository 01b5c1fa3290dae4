package fleet

import (
	"cmp"
	"context"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// maxCellsAsked bounds how many cells are asked for one page of nodes: what more machines
// run is not shown, but with a filter by cell.
const maxCellsAsked = 4

// fill adds what cells last heard of their machines to a page of nodes. A cell that does not
// answer in time adds nothing.
func (s *Service) fill(ctx context.Context, t *replica.Term, page []starling.NodeStatus) {
	byCell := map[string]map[string]rpc.CellMember{}
	for i := range page {
		if byCell[page[i].Cell] == nil && page[i].Cell != "" {
			byCell[page[i].Cell] = map[string]rpc.CellMember{}
		}
	}
	if len(byCell) > maxCellsAsked || s.replica.ToCells == nil {
		s.fillProblems(t, page)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appio.AskWithin)
	defer cancel()
	var wg sync.WaitGroup
	for cell, members := range byCell {
		wg.Go(func() { s.askAll(ctx, t, cell, members) })
	}
	wg.Wait()
	for i := range page {
		if m, ok := byCell[page[i].Cell][page[i].Name]; ok {
			hideFormerText(s.replica.View(), m.Reports)
			tellOf(&page[i], &m)
		}
	}
}

// fillProblems adds what cells have named of their machines by themselves: a few of each cell that are
// not well.
func (s *Service) fillProblems(t *replica.Term, page []starling.NodeStatus) {
	problems := t.State.MachineProblems(s.replica.View())
	for i := range page {
		if page[i].Problem == "" {
			page[i].Problem = problems[page[i].Name]
		}
	}
}

// askAll gathers a cell's members from those who report for it: of a cell in parts each
// knows its own.
func (s *Service) askAll(ctx context.Context, t *replica.Term, cell string, members map[string]rpc.CellMember) {
	for _, relay := range t.State.Cells.RelaysOf(cell, t.Now()) {
		client := rpc.NewClient(route.To(s.replica.ToCells, relay.Addr))
		all, err := client.CellMembers(ctx)
		if err != nil {
			s.replica.Logger.Debug("cannot query a cell", "cell", cell, "relay", relay.Name, "error", err)
			continue
		}
		for _, m := range all {
			if have, ok := members[m.Node.Name]; !ok || have.SeenAt.Before(m.SeenAt) {
				members[m.Node.Name] = m
			}
		}
	}
}

// hideFormerText removes the text from reports about deleted apps whose names are in use again.
func hideFormerText(v raftfsm.View, reports []starling.MachineReport) {
	for i := range reports {
		r := &reports[i]
		if r.Reason+r.ProxyErrorText != "" && control.AppRefOf(v, r.App).Follows(r.Generation) {
			r.Reason, r.ProxyErrorText = "the machine still has a deleted app of this name", ""
		}
	}
}

// tellOf adds what its cell knows of a machine.
func tellOf(n *starling.NodeStatus, m *rpc.CellMember) {
	if n.Addr == "" {
		n.Addr = m.Node.Addr
	}
	n.Version = cmp.Or(n.Version, m.Version)
	if m.SeenAt.After(n.SeenAt) {
		n.SeenAt = m.SeenAt
	}
	for i := range m.Reports {
		if r := &m.Reports[i]; !ofStagedBuild(r) {
			addReport(n, r)
		}
	}
}

// ofStagedBuild reports whether a report has a staging name. Rules for private apps do not cover such names, so it is not shown.
func ofStagedBuild(r *starling.MachineReport) bool {
	_, staged := starling.StagedApp(r.App)
	return staged
}

// addReport adds what a machine last reported on one app.
func addReport(s *starling.NodeStatus, r *starling.MachineReport) {
	if !r.Running.IsZero() {
		if s.Running == nil {
			s.Running = map[string]starling.Digest{}
		}
		s.Running[r.App] = r.Running
	}
	if (r.State == starling.MachineFailed || r.Ailing) && (s.Problem == "" || r.App+": " < s.Problem) {
		s.Problem = cells.ProblemText(r.App, r.Reason)
	}
}
