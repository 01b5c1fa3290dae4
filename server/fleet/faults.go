package fleet

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// brokenByName holds the first fault of each broken node.
type brokenByName map[string]starling.BrokenNode

// brokenNodes is empty unless this server leads.
func (s *Service) brokenNodes() brokenByName {
	out := brokenByName{}
	if t := s.replica.LeaderTerm(); t != nil {
		for _, n := range t.State.BrokenNodes(t.Now()) {
			if _, ok := out[n.Node]; !ok {
				out[n.Node] = n
			}
		}
	}
	return out
}

// addProblems appends the problems that are not empty.
func addProblems(n *starling.NodeStatus, problems ...string) {
	all := slices.DeleteFunc(append([]string{n.Problem}, problems...), func(s string) bool { return s == "" })
	n.Problem = strings.Join(all, "; ")
}

// annotate sets a node's fault, and describes it before the node's other problems.
func (all brokenByName) annotate(n *starling.NodeStatus) {
	b, ok := all[n.Name]
	if !ok {
		return
	}
	problem := "broken: " + b.Fault.Text()
	if b.Detail != "" {
		problem += " (" + b.Detail + ")"
	}
	if n.Problem != "" {
		problem += "; " + n.Problem
	}
	n.Fault, n.Problem = b.Fault, starling.Clip(problem, starling.MaxReasonBytes)
}

// maxDisksAsked bounds the machines that are contacted for one page of nodes.
const maxDisksAsked = 200

// addFreeDisk asks live machines for their free disk space. The figure changes constantly, so putting it into
// reports or gossip would cause traffic in an idle cluster. A machine that does not answer in time gets no figure.
func (s *Service) addFreeDisk(ctx context.Context, page []starling.NodeStatus) {
	if s.replica.ToCells == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appio.AskWithin)
	defer cancel()
	var wg sync.WaitGroup
	for i, asked := 0, 0; i < len(page) && asked < maxDisksAsked; i++ {
		n := &page[i]
		if !n.Alive || n.Cell == "" || n.Addr == "" {
			continue
		}
		asked++
		wg.Go(func() {
			disk, err := rpc.NewClient(route.To(s.replica.ToCells, n.Addr)).CellDisk(ctx)
			if err != nil {
				s.replica.Logger.Debug("cannot query free disk space", "machine", n.Name, "error", err)
				return
			}
			n.DiskFreeBytes = &disk.FreeBytes
		})
	}
	wg.Wait()
}
