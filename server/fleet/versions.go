package fleet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/reconnect"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// checkVersion refuses an outdated machine at addr. Without goals and reports it counts as absent, and keeps what it runs.
func (s *Service) checkVersion(ctx context.Context, c *rpcapi.Caller, addr string) error {
	if !c.MayBeOutdated {
		return nil
	}
	return s.replica.CheckMachine(ctx, c.Name, addr)
}

// checkMachineAt refuses an outdated machine among those that are absent, or in one of the silent cells.
func (s *Service) checkMachineAt(ctx context.Context, t *replica.Term, silent []string, addr string) error {
	machines := t.State.Cells.Unseen()
	for _, cell := range silent {
		machines = slices.AppendSeq(machines, s.replica.View().MachinesOf(cell))
	}
	if i := slices.IndexFunc(machines, func(m *starling.Machine) bool { return reconnect.AddrOf(m) == addr }); i >= 0 {
		return s.replica.CheckMachine(ctx, machines[i].Name, addr)
	}
	return nil
}

// unknownVersion stands for agents whose tags leave no room for their version.
const unknownVersion = "unknown"

// AgentVersions counts the region's live agents by version. It returns nil on a follower.
func (s *Service) AgentVersions() map[string]int {
	t := s.replica.LeaderTerm()
	if t == nil || s.replica.Versions == nil {
		return nil
	}
	counts, v := map[string]int{}, s.replica.View()
	for version, n := range t.State.Cells.Versions() {
		counts[cmp.Or(version, unknownVersion)] += n
	}
	for _, n := range s.MemberStatuses() {
		if _, inCell := v.Machine(n.Name); n.Alive && !inCell {
			counts[cmp.Or(n.Version, unknownVersion)]++
		}
	}
	return counts
}

// VersionWarnings warns of outdated nodes, and of different versions except during a self-upgrade.
func (s *Service) VersionWarnings() []starling.Warning {
	counts, outdated := s.AgentVersions(), s.replica.Refused()
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		if rpc.Outdated(version) {
			outdated = append(outdated, fmt.Sprintf("%s on %s", control.CountMachines(counts[version]), version))
		}
	}
	if len(outdated) > 0 {
		return []starling.Warning{{
			Kind: starling.WarningVersions, Text: "these are too far behind this release, and get no work: " + control.Named(outdated, ""),
			Hint: "upgrade them to 0.7.0 first; their apps keep running",
		}}
	}
	upgrading := slices.ContainsFunc(s.replica.View().Active(), func(d *starling.Deployment) bool { return d.Spec.Deploy.Upgrade })
	if len(counts) < 2 || upgrading {
		return nil
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s on %d", version, counts[version]))
	}
	return []starling.Warning{{
		Kind: starling.WarningVersions, Text: starling.Clip("some agents have missed an upgrade; their versions are "+strings.Join(parts, ", "), starling.MaxReasonBytes),
		Hint: "`starling node list` shows each agent's version; repeat the upgrade with the newest of them",
	}}
}
