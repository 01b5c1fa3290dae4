package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/raft/removal"
	"github.com/starlingdeploy/starling/transport"
	"github.com/starlingdeploy/starling/worker"
)

// Version is the program's, which it tells in its log and its API.
var Version = "dev"

// Process holds what all roles of one process share: its identity, its QUIC endpoint,
// its place in the gossip, and its ways to servers and caches.
type Process struct {
	writes pendingWrites // of the machine role

	cfg       *settings
	log       *slog.Logger
	wallet    wallet
	revoked   *pki.Revocations // of this region
	load      *cpuload.Gauge   // nil: not watched
	endpoint  *transport.Endpoint
	pool      *membership.Pool  // the region's; nil: a machine that is in its cell's only
	peers     *peers            // of a machine; nil: it is none
	members   pool              // whom this process knows: pool or peers
	Servers   *rpc.Client       // the servers of this region
	toServers *anyServer        // and the way to them
	stop      func()            // ends the process in good order; Run sets it
	blobs     *blobcache.Client // any cache or machine
	Caches    *blobcache.Region // the caches of this region as one

	metrics  *prometheus.Registry                                        // every role registers here
	apps     *http.ServeMux                                              // what servers ask about apps where they run
	public   net.Listener                                                // the HTTP API's; servers only
	releases blobcache.Source                                            // what the machine role holds, for the cache role to serve
	account  func(starling.Digest) ([]byte, error)                       // and how it came here
	relay    func(starling.Digest, int) (time.Duration, <-chan struct{}) // see agent.Agent.Relay; nil without a machine

	live          atomic.Pointer[settings] // as last reloaded, where cfg is as at the start; good for the fields of isLive only
	configuredKey atomic.Pointer[[]byte]   // the gossip key that the agent file names; nil where pool is
	tracer        *tracing.Tracer
	reloadHooks   []reloadHook
	download      *blobcache.Limit // of blobs
	place         *place           // of a machine; nil: it is none

	machine atomic.Pointer[agent.Agent]   // nil until the machine role has started
	worker  atomic.Pointer[worker.Worker] // likewise

	store storeHealth

	serverWarnedAt atomic.Int64 // Unix time; see followNames

	removals *removal.List // of a server
	leaving  atomic.Bool   // the server is stopping because it has left

	caughtUp   func() bool   // of the server role, if it has one
	restart    chan struct{} // asks Run to end with upgrade.ErrRestart
	restarting atomic.Bool
}

// New opens the ports, HTTP first so that the gossip can tell its address. Config.Finish comes before it.
func New(conf *Config, log *slog.Logger) (_ *Process, err error) {
	cfg := conf.settings
	p := &Process{load: conf.load, cfg: cfg, log: log, revoked: pki.NewRevocations(cfg.region), apps: http.NewServeMux(), metrics: prometheus.NewRegistry(), restart: make(chan struct{})}
	p.live.Store(cfg)
	if err := p.newTracer(); err != nil {
		return nil, err
	}
	if err := p.openWallet(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Close())
		}
	}()
	if cfg.server != nil {
		if p.removals, err = removal.Open(filepath.Join(cfg.dataDir, raftDirName)); err != nil {
			return nil, err
		}
		if err := p.removals.Check(); err != nil {
			return nil, err
		}
		if p.public, err = p.listenHTTP(); err != nil {
			return nil, err
		}
	}
	if p.endpoint, err = p.listenQUIC(); err != nil {
		return nil, err
	}
	if cfg.machine != nil {
		p.peers = newPeers()
		p.members = p.peers
	}
	if !cfg.onlyMachine {
		if err := p.joinRegion(); err != nil {
			return nil, err
		}
		if p.peers == nil {
			p.members = p.pool
		} else {
			p.peers.region = p.pool
		}
	}
	p.toServers = p.newAnyServer()
	p.Servers = &rpc.Client{HTTP: &http.Client{Transport: p.toServers}}
	p.download = blobcache.NewAdjustableLimit(cfg.downloadBytesPerSecond)
	p.blobs = blobcache.NewClient(p.download.Reads(p.dialBlob))
	p.blobs.Role = cfg.roles[0]
	p.Caches = blobcache.NewRegion(p.blobs, p.members.Members, cfg.replicas)
	return p, nil
}

// ownRoles are the roles that this process announces in the region's pool: machines are in their cells'.
func (p *Process) ownRoles() []starling.Role {
	return slices.DeleteFunc(slices.Clone(p.cfg.roles), func(r starling.Role) bool { return r == starling.RoleMachine })
}

// openRegion begins to take part in the region's gossip.
func (p *Process) openRegion(key []byte, roles ...starling.Role) (*membership.Pool, error) {
	reserved := map[string]string{rpc.TagVersion: Version}
	if p.removals != nil {
		reserved[tagServerID], reserved[raftnode.TagLevel] = p.removals.ID(), strconv.Itoa(raftfsm.Level)
	}
	return membership.Start(membership.Config{
		Cluster: p.Credentials().Identity.Cluster, Node: p.node(roles...), Bind: p.cfg.gossipAddr, Advertise: p.cfg.advertise,
		Key: key, KeyringFile: p.cfg.keyringFile(), Join: p.live.Load().join, Reserved: reserved, Network: p.cfg.embedding.Network,
		PeersFile: filepath.Join(p.cfg.dataDir, "peers.json"), Logger: p.log.With("part", "gossip"),
	})
}

// node is what this process announces in a pool.
func (p *Process) node(roles ...starling.Role) starling.Node {
	n := starling.Node{
		Name: p.cfg.name, Region: p.cfg.region, Zone: p.cfg.zone, Rack: p.cfg.rack,
		Roles: roles, Addr: p.endpoint.Addr(), Alive: true,
	}
	if slices.Contains(roles, starling.RoleMachine) {
		n.Tags = p.cfg.machine.Tags
	} else {
		n.Tags = p.cfg.memberTags()
	}
	if p.cfg.server != nil {
		port := p.public.Addr().(*net.TCPAddr).Port
		n.HTTP = net.JoinHostPort(p.cfg.advertise, strconv.Itoa(port))
	}
	return n
}

// listenQUIC opens the one UDP port of this process.
func (p *Process) listenQUIC() (*transport.Endpoint, error) {
	conf := transport.Config{
		Bind: p.cfg.quicAddr, Advertise: p.cfg.advertise, Credentials: p.Credentials(), AwaitCredentials: p.cfg.enrols || p.cfg.renewsAfterExpiry(),
		DisableGRO: p.cfg.disableGRO, ReceiveCoalesce: p.cfg.receiveCoalesce, MaxStreamWindowBytes: p.cfg.streamWindowBytes,
		AdaptiveWindow: p.cfg.adaptiveWindow, TCP: p.cfg.tcp, MergeWrites: p.cfg.server == nil && !p.cfg.disableGRO,
		Network: p.cfg.embedding.Network, Load: p.load, Logger: p.log.With("part", "transport"),
	}
	if s := p.cfg.server; s != nil && s.enrolCertFile != "" {
		conf.Enrolment = &transport.Enrolment{PerSecond: s.enrolPerSecond}
	}
	return transport.Listen(conf)
}

// Close leaves the gossip and closes the ports, as far as they were opened. A server
// that stops does not leave: it would lose its vote, and it is to come back.
func (p *Process) Close() error {
	var errs []error
	if p.pool != nil {
		if p.cfg.server == nil {
			errs = append(errs, p.pool.Leave())
		}
		errs = append(errs, p.pool.Close())
	}
	if p.blobs != nil {
		p.blobs.Close()
	}
	if p.endpoint != nil {
		errs = append(errs, p.endpoint.Close())
	}
	if p.public != nil {
		if err := p.public.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (p *Process) dialBlob(ctx context.Context, addr string) (net.Conn, error) {
	return p.endpoint.Dial(ctx, addr, transport.KindBlob)
}

// accept adapts the endpoint to packages that know nothing of QUIC.
func (p *Process) accept(kind transport.Kind) func(context.Context) (net.Conn, starling.Identity, error) {
	return func(ctx context.Context) (net.Conn, starling.Identity, error) {
		c, err := p.endpoint.Accept(ctx, kind)
		if err != nil {
			return nil, starling.Identity{}, err
		}
		return c, c.Peer(), nil
	}
}

func (p *Process) signedBy(envelope []byte, want starling.Digest) (*starling.Signature, error) {
	return artifact.SignedBy(envelope, want, p.Credentials())
}

func (p *Process) sign(manifest []byte) ([]byte, error) {
	return artifact.Sign(manifest, p.Credentials())
}
