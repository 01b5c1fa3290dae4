package server

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/portcheck"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	newTokenWait          = time.Second // for a follower to learn of a token
	introduceInterval     = 3 * time.Second
	introduceRefusedPause = 10 * time.Minute
	maxIntroducedServers  = 16
)

// HostJoins lets hosts join with `starling cluster join`.
type HostJoins struct {
	// Privileged allows tokens for servers, caches, workers and new regions.
	Privileged bool
	// Files returns what a host with these roles is given, except its certificate.
	Files func(roles []starling.Role) (rpc.HostFiles, error)
	// Gossip is this server's gossip address.
	Gossip string
}

func (s *Server) checkPrivileged(k *starling.JoinToken) error {
	if k.Privileged() && !s.cfg.HostJoins.Privileged {
		return fmt.Errorf("%w: server %s only allows machines to join: set server.host_joins on all servers", starling.ErrForbidden, s.cfg.Name)
	}
	return nil
}

func (s *Server) provenToken(ctx context.Context, text string) (*starling.JoinToken, error) {
	parsed, err := starling.ParseJoinToken(text)
	if err != nil {
		return nil, err
	}
	var k *starling.JoinToken
	s.waitView(ctx, newTokenWait, func(v raftfsm.View) bool {
		k, err = v.ProvenToken(parsed.ID, parsed.Hash(), s.stateTime())
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	return k, s.checkPrivileged(k)
}

// probe tests ports at the caller's own address only, so it cannot be aimed at another host.
func (s *Server) probe(ctx context.Context, c *caller, ports []portcheck.Port) (rpc.ProbeResponse, error) {
	host, _, err := net.SplitHostPort(c.RemoteAddr)
	if err != nil || len(ports) > portcheck.MaxPorts {
		return rpc.ProbeResponse{}, starling.Invalidf("ports", "must be at most %d, and the caller must have an address", portcheck.MaxPorts)
	}
	closed := portcheck.Probe(ctx, host, ports)
	return rpc.ProbeResponse{SeenAs: host, Closed: closed, Now: s.cfg.Now()}, nil
}

func (s *Server) serveProbe(ctx context.Context, c *caller, req rpc.ProbeRequest) (rpc.ProbeResponse, error) {
	return s.probe(ctx, c, req.Ports)
}

func (s *Server) checkHost(ctx context.Context, c *caller, req rpc.ProbeRequest) (rpc.ProbeResponse, error) {
	k, err := s.provenToken(ctx, req.Token)
	if err != nil {
		return rpc.ProbeResponse{}, err
	}
	if name, ok := strings.CutPrefix(k.Name, rpc.ReplacementToken("")); ok && req.Host != "" && req.Host != name {
		if m, known := s.cfg.FSM.View().Machine(name); known && replaces(k, m) {
			return rpc.ProbeResponse{}, starling.Invalidf("--name", "the token is for host %s", name)
		}
	}
	if m, taken := s.cfg.FSM.View().Machine(req.Host); taken && !m.Ephemeral() && !replaces(k, m) && slices.Contains(k.HostRoles(), starling.RoleMachine) {
		return rpc.ProbeResponse{}, fmt.Errorf("%w: region %s already has a machine %s: choose another --name, or replace it with `starling cluster token --replace %[3]s`",
			starling.ErrConflict, s.cfg.Region, req.Host)
	}
	ofMember := slices.ContainsFunc(s.cfg.Members.Members(), func(n starling.Node) bool {
		return n.Name == req.Host && n.Alive && len(starling.MemberRoles(n.Roles)) > 0
	})
	if ofMember && slices.Contains(k.HostRoles(), starling.RoleMachine) {
		return rpc.ProbeResponse{}, fmt.Errorf("%w: region %s already has a member %s: choose another --name", starling.ErrConflict, s.cfg.Region, req.Host)
	}
	res, err := s.probe(ctx, c, req.Ports)
	res.Roles, res.Region, res.Zone, res.Tags = k.HostRoles(), s.cfg.Region, k.Zone, k.Tags
	return res, err
}

// replaces reports whether a token was created to replace a machine, which stays revoked until then.
func replaces(k *starling.JoinToken, m *starling.Machine) bool {
	return k.Name == rpc.ReplacementToken(m.Name) && m.Standing == starling.StandingRevoked && m.EnrolledAt.Before(k.CreatedAt)
}

func (s *Server) joinHost(ctx context.Context, _ *caller, req rpc.JoinHostRequest) (rpc.JoinHostResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, enrolWithin)
	defer cancel()
	k, err := s.provenToken(ctx, req.Token)
	if err != nil {
		return rpc.JoinHostResponse{}, err
	}
	key, err := pki.ParseCSR(req.CSR)
	if err != nil {
		return rpc.JoinHostResponse{}, err
	}
	roles := starling.MemberRoles(k.Roles)
	res := rpc.JoinHostResponse{Region: s.cfg.Region, Servers: s.ownServers(), Sealed: k.Sealed}
	if s.cfg.HostJoins.Files == nil {
		return rpc.JoinHostResponse{}, fmt.Errorf("server %s does not allow hosts to join: %w", s.cfg.Name, starling.ErrForbidden)
	}
	if res.Files, err = s.cfg.HostJoins.Files(roles); err != nil || !k.Privileged() {
		return res, err
	}
	res.Join, res.Regions = s.gossipAddrs(res.Servers), s.regionServers()
	res.Files.Cert, err = s.admitMember(ctx, k, starling.MemberName(req.Host, k.Roles), key)
	return res, err
}

// admitMember uses up the token, and returns the certificate for its roles, if it has any.
func (s *Server) admitMember(ctx context.Context, k *starling.JoinToken, name string, key ed25519.PublicKey) (cert []byte, err error) {
	if roles := starling.MemberRoles(k.Roles); len(roles) > 0 { // first, so that a failure uses nothing up
		if cert, err = s.cfg.Renew(starling.Identity{Cluster: s.cfg.Credentials().Identity.Cluster, Region: s.cfg.Region, Name: name, Roles: roles}, key); err != nil {
			return nil, err
		}
	}
	a := rpc.HostAdmission{Token: k.ID, Hash: k.Hash, Host: starling.JoinedHost{Name: name, Key: pki.KeyDigest(key)}}
	t, leader, err := s.findLeader(ctx)
	switch {
	case err != nil:
		return nil, err
	case t != nil:
		return cert, s.admitHost(ctx, a)
	}
	return cert, rpc.RouteAdmitHost.Send(ctx, rpc.NewClient(s.Router.ToLocalLeader(leader)), a)
}

func (s *Server) serveAdmitHost(ctx context.Context, _ *caller, a rpc.HostAdmission) error {
	return s.admitHost(ctx, a)
}

func (s *Server) admitHost(ctx context.Context, a rpc.HostAdmission) error {
	v := s.cfg.FSM.View()
	k, err := v.ProvenToken(a.Token, a.Hash, s.stateTime())
	if err != nil {
		return err
	}
	peers, err := s.cfg.Raft.Peers()
	if err != nil {
		return err
	}
	_, taken := v.Machine(a.Host.Name)
	taken = taken || slices.ContainsFunc(peers, func(p starling.RaftPeer) bool { return p.Name == a.Host.Name }) ||
		slices.ContainsFunc(s.cfg.Members.Members(), func(n starling.Node) bool { return n.Name == a.Host.Name && n.Alive })
	if taken && len(k.Sealed) == 0 && !slices.Contains(k.Hosts, a.Host) {
		return fmt.Errorf("%w: region %s already has a member %s: choose another --name, or replace that host with `starling cluster token --replace`", starling.ErrConflict, s.cfg.Region, a.Host.Name)
	}
	_, err = s.propose(ctx, "host:"+a.Host.Name, raftfsm.TypeHostJoin, raftfsm.HostJoin(a))
	return err
}

// ownServers lists the QUIC addresses of the region's live servers.
func (s *Server) ownServers() (addrs []string) {
	for _, n := range s.cfg.Members.Members() {
		if n.Alive && n.Has(starling.RoleServer) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

// gossipAddrs assumes that all servers use the gossip port of this one.
func (s *Server) gossipAddrs(servers []string) (addrs []string) {
	for _, addr := range servers {
		host, _, hostErr := net.SplitHostPort(addr)
		if _, port, err := net.SplitHostPort(s.cfg.HostJoins.Gossip); err == nil && hostErr == nil {
			addrs = append(addrs, net.JoinHostPort(host, port))
		}
	}
	return slices.Compact(addrs)
}

func (s *Server) regionServers() map[string][]string {
	all := map[string][]string{}
	for _, r := range s.cfg.FSM.View().Regions() {
		all[r.Name] = r.Servers
	}
	for name, servers := range s.configuredRegions() {
		all[name] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[name], servers))))
	}
	for _, name := range append(s.cfg.FSM.View().RemovedRegions(), s.cfg.Region) {
		delete(all, name)
	}
	return all
}

// introduce tells another region where this one's servers are, again and again: it may be new, or all of them may have moved.
func (t *term) introduce(ctx context.Context, region string, client *rpc.Client) error {
	for t.s.cfg.HostJoins.Privileged {
		call, cancel := context.WithTimeout(ctx, enrolWithin)
		err := rpc.RouteIntroduce.Send(call, client, t.s.ownServers())
		cancel()
		pause := introduceInterval
		if rpc.Refused(err) || errors.Is(err, starling.ErrNotFound) {
			t.s.cfg.Logger.Debug("region does not accept introductions", "other", region, "err", err)
			pause = introduceRefusedPause
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) serveIntroduce(ctx context.Context, c *caller, servers []string) error {
	servers = slices.Sorted(slices.Values(servers[:min(len(servers), maxIntroducedServers)]))
	known := s.otherRegions(s.cfg.FSM.View())
	isKnown := slices.Contains(known, c.Region)
	addrs := s.Router.ServersOf(c.Region, c.term.state.Dirs)
	moved := slices.ContainsFunc(servers, func(addr string) bool { return !slices.Contains(addrs, addr) })
	switch status, _ := c.term.state.Dirs.Status(c.Region, c.term.now()); {
	case c.Region == s.cfg.Region || isKnown && (status.Seen || !moved):
		return nil
	case !isKnown && (!s.cfg.HostJoins.Privileged || len(known) >= control.MaxRegions):
		return fmt.Errorf("%w: add region %s to `regions` in the agent files of region %s", starling.ErrForbidden, c.Region, s.cfg.Region)
	}
	c.term.state.Dirs.Forget(c.Region)
	upsert := raftfsm.RegionUpsert{Region: raftfsm.Region{Name: c.Region, Servers: servers}, Introduced: slices.Contains(s.cfg.FSM.View().RemovedRegions(), c.Region)}
	if _, err := s.propose(ctx, c.String(), raftfsm.TypeRegionUpsert, upsert); err != nil {
		return err
	}
	s.cfg.Logger.Info("a region has joined or moved", "other", c.Region, "servers", servers)
	return nil
}
