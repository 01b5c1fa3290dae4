package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/transport"
)

// runMachine is the machine role: it takes its place in a cell, has the region's goals from
// there, and brings them about on this computer.
func (p *Process) runMachine(ctx context.Context, g *errgroup.Group) error {
	place, err := p.newPlace()
	if err != nil {
		return err
	}
	acceptBlob := p.accept(transport.KindBlob)
	if p.cfg.cache != nil {
		acceptBlob = nil // the cache role serves for both
	}
	a, err := agent.New(agent.Config{
		Node: place.node, DataDir: filepath.Join(p.cfg.dataDir, "machine"), Root: p.cfg.dataDir, Env: p.cfg.machine.Env, Ports: p.cfg.machine.Ports,
		AppUsers:         p.cfg.machine.AppUsers == nil || *p.cfg.machine.AppUsers,
		AppUsersExplicit: p.cfg.machine.AppUsers != nil,
		ContainerRuntime: p.cfg.machine.ContainerRuntime,
		UserAccounts:     true, Systemd: agent.UnderSystemd(),
		Keeper:    []string{"/proc/self/exe", KeeperCommand}, // this very program, whatever has taken its place on disk
		KeeperEnv: keeperEnv(),
		Leader:    place.member, Members: p.peers, FaultChanged: place.member.SetFault, Turn: place.member.Turn, Speaker: place.member.Speaker,
		DialBlob: p.dialBlob, AcceptBlob: acceptBlob, Load: p.load,
		DialSwarm: p.dialSwarm, AcceptSwarm: p.accept(transport.KindSwarm),
		Verify: p.verify, VerifyAttestation: p.verifyAttestation, Tracer: p.tracer, Upgrade: p.upgradeMachine, Secrets: p.secretsVia(place.member),
		UploadBytesPerSecond: p.cfg.uploadBytesPerSecond, DownloadBytesPerSecond: p.cfg.downloadBytesPerSecond,
		Logger: p.log.With("part", "machine"),
	})
	if err != nil {
		return err
	}
	p.machine.Store(a)
	p.releases, p.account, p.relay = a.Source(), a.Account, a.Relay
	p.place, place.retag = place, a.SetTags
	p.onReload(func(*settings) error { place.move(); return nil }, "machine.tags", "servers", "join")
	p.onReload(func(s *settings) error {
		a.SetLimits(s.uploadBytesPerSecond, s.downloadBytesPerSecond)
		return nil
	}, "limits.upload", "limits.download")
	p.apps.Handle("/", a.AppHandler())
	g.Go(func() error { return place.member.Run(ctx) })
	g.Go(func() error { return place.run(ctx) })
	g.Go(func() error { p.writes.run(ctx); return nil })
	g.Go(func() error { p.followFeed(ctx, place.member); return nil })
	g.Go(func() error {
		return serveHTTP(ctx, p.endpoint.Listener(transport.KindCell), place.member.Handler(), p.log)
	})
	if p.pool != nil {
		g.Go(func() error { p.peers.follow(ctx, p.pool); return nil })
	}
	g.Go(func() error { return a.Run(ctx) })
	return p.metrics.Register(a.Metrics())
}

// newMember makes this machine's part in cells.
func (p *Process) newMember(node starling.Node, moved func()) (*cell.Member, error) {
	name := filepath.Join(p.cfg.dataDir, feedFile)
	log := p.log.With("part", "cell")
	last, err := os.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read saved goals: %w", err)
	}
	if len(last) > rpc.MaxSavedFeedBytes {
		last = nil // the cell has them
	}
	return cell.New(cell.Config{
		Node: node, DataDir: p.cfg.dataDir,
		Servers: cell.ServerClients(func(addr string) *rpc.Client {
			return &rpc.Client{HTTP: &http.Client{Transport: followNames{p, addr}}}
		}),
		Peers: cell.PeerClients(p.peer),
		Verify: func(signed rpc.FeedLog) (*rpc.Feed, error) {
			feed, err := cell.VerifyFeed(signed, p.cfg.region, p.Credentials(), time.Now())
			p.noteRefusal(err)
			return feed, err
		},
		Last: last, File: savedFeed{name, &p.writes},
		Isolated: func() bool {
			pool := p.peers.cellPool()
			return pool != nil && pool.Isolated()
		},
		Moved: moved, Logger: log,
	}), nil
}

// peer returns a client of one member of the cell. Streams cost little: each request has one.
func (p *Process) peer(to starling.Node) *rpc.Client {
	return &rpc.Client{HTTP: &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := p.endpoint.Dial(ctx, to.Addr, transport.KindCell)
			if err != nil {
				return nil, err
			}
			if id := c.Peer(); id.Name != to.Name {
				return nil, errors.Join(fmt.Errorf("reached %s instead of %s: %w", id, to.Name, starling.ErrForbidden), c.Close())
			}
			return c, nil
		},
	}}}
}

// followFeed applies what this machine is told of others: where servers and caches are, and whose
// certificates are void.
func (p *Process) followFeed(ctx context.Context, m *cell.Member) {
	var revoked []string
	var servers string
	shrinkHeap := sync.OnceFunc(collectEarly)
	for {
		feed, changed := m.Feed()
		if feed != nil {
			if p.cfg.onlyMachine { // others see it in the region's gossip
				p.peers.tell(slices.Concat(feed.Servers, feed.Caches))
				servers = p.noteServers(feed, servers)
				if feed.Log.Size() >= manyGoalsBytes && !p.cfg.embedded() {
					shrinkHeap()
				}
			}
			if !slices.Equal(revoked, feed.Revoked) && p.cfg.server == nil { // a server has the roster
				revoked = feed.Revoked
				p.revoke(revoked)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
