package setup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/starlingdeploy/starling/internal/host/portcheck"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

var errNoAgent = errors.New("no agent answers")

// probe returns the identity of the agent at an address, which may have passed to another host since the snapshot.
// Any error but errNoAgent means that an agent answers and the handshake fails.
type probe func(addr string) (starling.Identity, error)

func (r *Restore) newProbe(ctx context.Context, as *pki.Credentials, bind string) probe {
	return func(addr string) (starling.Identity, error) {
		if err := portcheck.UDP(ctx, addr, portcheck.SmallPacket); err != nil {
			return starling.Identity{}, errors.Join(errNoAgent, err)
		}
		return r.Identify(ctx, as, bind, addr)
	}
}

// findsServer reports whether a server of a region answers at one of addrs.
func (identify probe) findsServer(region string, addrs []string) bool {
	return slices.ContainsFunc(addrs, func(addr string) bool {
		id, err := identify(addr)
		return err == nil && id.Region == region && id.Has(starling.RoleServer)
	})
}

// mayHaveMachine reports whether a host runs a machine's agent, the other agent of the machine's host, or an unidentified one.
func (identify probe) mayHaveMachine(host, region, name string) bool {
	return slices.ContainsFunc([]string{hostPort(host, sharedMachineQUIC), hostPort(host, quicPort)}, func(addr string) bool {
		id, err := identify(addr)
		if err != nil {
			return !errors.Is(err, errNoAgent)
		}
		beside := starling.MemberName(name, append(slices.Clone(id.Roles), starling.RoleMachine))
		return id.Region == region && (id.Name == name || id.Name == beside)
	})
}

// checkEarlierServers returns an error if a server of the region answers at a server's address in the snapshot.
// An unidentified agent there is a risk: it may be of another cluster, or an earlier server whose certificate has expired.
func (p *plan) checkEarlierServers(state raftfsm.View, identify probe) (risks []starling.RestoreChange, _ error) {
	d := state.Directory()
	if d == nil {
		return nil, nil
	}
	for _, n := range d.Nodes {
		if !n.Has(starling.RoleServer) || n.Addr == hostPort(p.Address, quicPort) {
			continue
		}
		switch id, err := identify(n.Addr); {
		case errors.Is(err, errNoAgent):
		case err != nil:
			risks = append(risks, starling.RestoreChange{
				Effect: starling.RestoreUnknown, Kind: "server", Name: n.Name,
				Detail: "an agent at its address cannot be identified; if it is this server, stop it first: " + err.Error(),
			})
		case id.Region == p.Region && id.Has(starling.RoleServer):
			return risks, fmt.Errorf("%w: server %s answers at %s: stop the region's earlier servers first", starling.ErrConflict, id.Name, n.Addr)
		}
	}
	return risks, nil
}

// findSurvivors has the new server join the earlier members, and lists the machines that were lost with the servers' hosts.
func (h *Host) findSurvivors(p *plan, state raftfsm.View, identify probe) error {
	p.regions = map[string][]string{}
	for _, r := range state.Regions() {
		if r.Name != p.Region && len(r.Servers) > 0 {
			p.regions[r.Name] = r.Servers
		}
	}
	serverHosts, hostOfServer := map[string]bool{}, map[string]string{}
	if d := state.Directory(); d != nil {
		for _, n := range d.Nodes {
			host, _, err := net.SplitHostPort(n.Addr)
			if err != nil {
				return err
			}
			hostOfServer[n.Name] = host
			if serverHosts[host] = serverHosts[host] || n.Has(starling.RoleServer); host == p.Address {
				continue
			}
			p.join = append(p.join, hostPort(host, gossipPort))
		}
	}
	for m := range state.Machines("") {
		host, _, _ := net.SplitHostPort(m.Gossip) // empty if it never registered
		if beside, ok := hostOfServer[starling.MemberName(m.Name, []starling.Role{starling.RoleServer, starling.RoleMachine})]; ok {
			host = beside // the roster may still have an earlier address
		}
		ownName := m.Name == h.Name && p.has(starling.RoleMachine)
		switch {
		case !serverHosts[host] && !ownName || m.Standing == starling.StandingRevoked:
		case host == p.Address || !identify.mayHaveMachine(host, p.Region, m.Name):
			p.LostMachines = append(p.LostMachines, m.Name)
		case ownName:
			return fmt.Errorf("%w: machine %s still runs at %s: choose another --name", starling.ErrConflict, m.Name, host)
		}
	}
	return nil
}

// allLost reports whether a cell has only machines that were lost with the servers.
func (p *plan) allLost(state raftfsm.View, cell string) bool {
	for m := range state.MachinesOf(cell) {
		if !slices.Contains(p.LostMachines, m.Name) {
			return false
		}
	}
	return true
}

// listAbsent lists the machines and regions that the restored server will not reach.
func (h *Host) listAbsent(p *plan, state raftfsm.View, identify probe) (changes []starling.RestoreChange) {
	for _, name := range p.LostMachines {
		changes = append(changes, starling.RestoreChange{Effect: starling.RestoreLost, Kind: "machine", Name: name, Detail: "its host does not answer; it is removed, so that a new host can take its name. If it must not return: `starling node revoke " + name + " --unknown`"})
	}
	for _, name := range slices.Sorted(maps.Keys(p.regions)) {
		if !identify.findsServer(name, p.regions[name]) {
			changes = append(changes, starling.RestoreChange{
				Effect: starling.RestoreUnknown, Kind: "region", Name: name,
				Detail: "it does not answer; if it gets new addresses too, put one into `regions` in " + h.etc(agentFile) + ", and restart this server",
			})
		}
	}
	for _, name := range state.RemovedRegions() {
		changes = append(changes, starling.RestoreChange{
			Effect: starling.RestoreUnknown, Kind: "region", Name: name,
			Detail: "it was removed; if it has been founded again, put this server's address into `regions` on one of its servers",
		})
	}
	return changes
}
