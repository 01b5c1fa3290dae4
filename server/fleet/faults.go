package fleet

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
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

// markUnreachable notes the problem of machines that their peers cannot reach.
func (s *Service) markUnreachable(t *replica.Term, nodes []starling.NodeStatus) {
	names := t.State.Cells.Unreachable(t.Now())
	for i := range nodes {
		if _, ok := slices.BinarySearch(names, nodes[i].Name); ok {
			nodes[i].Problem = "it is running, but its peers cannot reach it (NAT or a firewall)"
		}
	}
}
