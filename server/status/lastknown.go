package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

// lastKnown says what a server that does not lead a deployment's home knows of it: its
// phase as it last heard of it, and whether anybody is there to know more.
func (s *Service) lastKnown(d *starling.Deployment) []string {
	return []string{
		fmt.Sprintf("It had been %s since %s when server %s in region %s last received an update; it may have progressed.",
			strings.ReplaceAll(string(d.Phase), "_", " "), d.PhaseAt.UTC().Format(time.DateTime+" UTC"), s.replica.Name, s.replica.Region),
		s.whoLeads(d.Home),
	}
}

// whoLeads says whether a region has a leader, as far as this server can tell, and
// what it takes to have one again.
func (s *Service) whoLeads(region string) string {
	if region != s.replica.Region {
		return fmt.Sprintf("Its home is region %s, whose leader this server could not reach or was told not to query (?stale): the region has lost quorum or is unreachable. For details, run `starling region show %s` against one of its servers.", region, region)
	}
	if p, ok := s.replica.Raft.Leader(); ok {
		return fmt.Sprintf("The leader of region %s is server %s, which knows what the deployment is waiting for.", region, p.Name)
	}
	since := "since server " + s.replica.Name + " started"
	if silent := s.replica.Raft.PeerStats().LastContact; silent >= 0 {
		since = fmt.Sprintf("since %s, %s ago", s.replica.Now().Add(-silent).UTC().Format(time.TimeOnly+" UTC"), control.Brief(silent.Truncate(time.Second)))
	}
	text := fmt.Sprintf("Region %s has had no leader %s", region, since)
	if alive, voters := s.votersAlive(); voters > 0 {
		text += fmt.Sprintf("; servers alive: %d of %d, and %d are needed", alive, voters, voters/2+1)
	}
	return text + ". Nothing starts until a leader is elected; machines keep their current goal."
}

// votersAlive counts the servers that vote, and those that gossip sees; 0 of 0 if Raft does
// not tell.
func (s *Service) votersAlive() (alive, voters int) {
	peers, err := s.replica.Raft.Peers()
	if err != nil {
		s.replica.Logger.Warn("cannot read the raft configuration", "err", err)
		return 0, 0
	}
	seen := map[string]bool{s.replica.Name: true}
	for _, n := range s.replica.Members.Members() {
		seen[n.Name] = seen[n.Name] || n.Alive
	}
	for _, p := range peers {
		if !p.Voter {
			continue
		}
		voters++
		if seen[p.Name] {
			alive++
		}
	}
	return alive, voters
}
