package node

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/portcheck"
	"github.com/starlingdeploy/starling/node/doctor"
)

const (
	probeTimeout           = 8 * time.Second
	dockerfileCheckTimeout = time.Second
	maxProbedPeers         = 8 // of each kind
)

// network returns, for `starling doctor`, the peers that this process must reach and the result of a server's probe of it.
func (p *Process) network(ctx context.Context) doctor.Network {
	n := doctor.Network{Advertise: p.cfg.advertise, GossipBlocked: p.place != nil && p.place.unreachable.Load()}
	n.Store = p.store.findings(ctx)
	if a := p.machine.Load(); a != nil {
		n.Transfers = doctor.Transfers{CPUBound: a.CPUBoundDownload(), TCP: p.cfg.tcp, Cores: runtime.GOMAXPROCS(0), HostCores: runtime.NumCPU()}
	}
	w := p.worker.Load()
	if w != nil {
		n.Engine = w.Engine()
	}
	if p.cfg.worker != nil {
		n.Own = doctor.Worker(ctx, w)
	}
	n.Own = append(n.Own, doctor.DataDir(p.cfg.dataDir, p.cfg.roles))
	servers := slices.DeleteFunc(p.ownServers(), func(addr string) bool { return addr == p.endpoint.Addr() })
	n.QUIC = slices.Clone(servers[:min(len(servers), maxProbedPeers)])
	for _, m := range p.members.Members() {
		if m.Alive && m.Name != p.cfg.name && !slices.Contains(n.QUIC, m.Addr) && len(n.QUIC) < 2*maxProbedPeers {
			n.QUIC = append(n.QUIC, m.Addr)
		}
	}
	ports := []portcheck.Port{{UDP: true, Number: portOf(p.endpoint.Addr())}}
	if p.pool != nil {
		ports = append(ports, portcheck.Port{Number: portOf(p.pool.Addr())})
		n.Gossip = p.pool.Sample(maxProbedPeers)
	}
	if p.place != nil {
		ports = append(ports, portcheck.Port{Number: portOf(p.place.gossip)})
		if cell := p.peers.cellPool(); cell != nil {
			n.Gossip = append(n.Gossip, cell.Sample(maxProbedPeers)...)
		}
	}
	if p.public != nil && !p.public.Addr().(*net.TCPAddr).IP.IsLoopback() {
		ports = append(ports, portcheck.Port{Number: portOf(p.public.Addr().String())})
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	elsewhere := func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return err == nil && host != p.cfg.advertise
	}
	for _, addr := range slices.DeleteFunc(servers, func(addr string) bool { return !elsewhere(addr) }) {
		res, err := rpc.RouteProbe.Call(ctx, rpc.NewClient(oneServer{p.toServers, addr}), rpc.ProbeRequest{Ports: ports})
		if err == nil {
			n.Seen, n.ClockOffset, n.ProbeError = &res, time.Since(res.Now), ""
			break
		}
		n.ProbeError = err.Error()
	}
	n.Dockerfiles = p.checkDockerfiles(ctx)
	return n
}

// checkDockerfiles finds no problem if the leader is unreachable.
func (p *Process) checkDockerfiles(ctx context.Context) rpc.DockerfileCheck {
	if p.cfg.worker == nil {
		return rpc.DockerfileCheck{}
	}
	ctx, cancel := context.WithTimeout(ctx, dockerfileCheckTimeout)
	defer cancel()
	found, err := rpc.RouteDockerfiles.Call(ctx, p.Servers, struct{}{})
	if err != nil {
		p.log.Debug("cannot ask the leader about Dockerfile apps", "err", err)
	}
	return found
}

// portOf returns the port of an address on which this process listens.
func portOf(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) }

// Network asks the agent that runs in a data directory for its part of `starling doctor`.
func Network(ctx context.Context, dataDir string) (*doctor.Network, error) {
	return askAgent[doctor.Network](ctx, dataDir, http.MethodGet, "/network")
}
