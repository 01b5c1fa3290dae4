package fleet

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// unknownVersion stands for agents of releases that do not announce their version.
const unknownVersion = "unknown"

// AgentVersions counts the region's live agents by version. It returns nil on a follower.
func (s *Service) AgentVersions() map[string]int {
	t := s.replica.LeaderTerm()
	if t == nil || s.cfg.Versions == nil {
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

// VersionWarnings warns if agents run different versions, except during a self-upgrade.
func (s *Service) VersionWarnings() []starling.Warning {
	counts := s.AgentVersions()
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
		Hint: "`starling node list` shows each agent's version; repeat the upgrade for the older ones",
	}}
}
