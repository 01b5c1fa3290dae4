package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/hostnet"
	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/transport"
	"github.com/starlingdeploy/starling/web"
)

const raftDirName = "raft" // in data_dir

// Bounds of the HTTP servers.
const (
	readHeaderWithin = 10 * time.Second
	maxHeaderBytes   = 64 << 10
	idleHTTPConnLife = 2 * time.Minute
	drainHTTPWithin  = 3 * time.Second

	// Of HTTP/2, where all requests of a caller share a connection.
	pingHTTPAfter     = 30 * time.Second // of silence
	writeHTTPWithin   = 30 * time.Second // that a connection takes no byte
	connWindowBytes   = 4<<20 - 1        // uploaded in one round trip; net/http takes no more
	streamWindowBytes = 2 << 20          // less, so that a body that nobody reads does not hold up the others
)

// runServer is the server role: Raft over QUIC, the control loops above it, the
// internal protocol for the other processes, and the HTTP API for people.
func (p *Process) runServer(ctx context.Context, g *errgroup.Group) error {
	fsm := raftfsm.New(p.cfg.region)
	cfg := p.cfg.server
	sessions, err := p.sessions(fsm)
	if err != nil {
		return err
	}
	backup, err := p.backupConfig()
	if err != nil {
		return err
	}
	if err := p.checkServers(ctx); err != nil {
		return err
	}
	raftDir := filepath.Join(p.cfg.dataDir, raftDirName)
	upgraded, err := raftnode.UpgradedFromLevel4(raftDir)
	if err != nil {
		return err
	}
	raft, err := raftnode.Open(raftnode.Config{
		Name: p.cfg.name, Region: p.cfg.region,
		DataDir: raftDir,
		Layer:   p.endpoint.RaftLayer(), FSM: fsm,
		Level:      func() int { return fsm.View().Level() },
		Recoveries: func() int { return fsm.View().Recoveries() },
		Peers:      p.raftPeers, Changed: p.pool.Changed, SetTag: p.pool.SetTag,
		BootstrapExpect: cfg.bootstrapExpect, Stats: p.peerStats, Autopilot: cfg.autopilot, DiskReserve: cfg.diskReserveBytes,
		Logger: p.log.With("part", "raft"),
	})
	if err != nil {
		return err
	}
	p.caughtUp = raft.CaughtUp
	requests := metric.NewRequests()
	if err := errors.Join(p.metrics.Register(raft.Metrics()), p.metrics.Register(requests)); err != nil {
		return errors.Join(err, raft.Close())
	}
	enrolment := p.enrolment(sessions)
	if _, err := p.sealKeys(p.cfg.region); err != nil {
		return errors.Join(err, raft.Close())
	}
	server, err := server.New(server.Config{
		Region: p.cfg.region, Name: p.cfg.name, UpgradedFromLevel4: upgraded,
		Raft: raft, CaughtUp: raft.CaughtUp, FSM: fsm, Members: p.pool, Blobs: p.Caches, Session: sessions.Authenticate,
		Left:    func(member string) bool { return p.pool.State(member) == membership.StateLeft },
		Regions: p.cfg.regions, DialControl: p.dialControl, DialRegion: p.dialRegion,
		AwaitSilence: p.endpoint.AwaitSilence, Sign: p.sign, SignedBy: p.signedBy, Account: p.blobs.GetAccount, Stop: p.leaveRegion,
		Removals: p.removals, Versions: p.memberVersions, GossipKeyID: p.gossipKeyID,
		CA: func() starling.Digest { return pki.Fingerprint(p.Credentials().Root()) }, Renew: p.signMember, Expiries: p.knownExpiries,
		RenewExpired: p.signExpired, Authorities: func() rpc.Authorities { return p.wallet.held.Load().authorityPEMs() },
		History: cfg.history, Replicas: p.cfg.replicas, TakeoverAfter: cfg.takeoverAfter,
		Probe: blobcache.Prober{Client: p.blobs, Verify: p.verifiedManifest}.Complete,
		Drop:  p.Caches.Drop, Demote: p.Caches.Demote, VerifyAttestation: p.verifyAttestation, ResetFile: filepath.Join(p.cfg.dataDir, starling.ResetFile),
		Credentials: p.Credentials, AuditDir: filepath.Join(p.cfg.dataDir, "audit"),
		TotalsFile: filepath.Join(p.cfg.dataDir, "region-totals.json"),
		CellMax:    cfg.cellMax, CellQuiet: cfg.cellQuiet, CellKey: p.cellKey, DialCell: p.dialCell, DialApp: p.dialApp, FeedSigner: p.feedSigner,
		Keys: p.pool, Tracer: p.tracer, SealKeys: p.sealKeys, Confidant: secretsCodec{p}, NotifyLocal: cfg.notifyLocal, ClientCert: p.cfg.clientCert,
		HostJoins: fleet.HostJoins{Privileged: cfg.hostJoins, Files: p.joinFiles, Gossip: p.pool.Addr()},
		Backup:    backup, Enrolment: enrolment, Revoked: p.revoke, Metrics: p.metrics, Logger: p.log.With("part", "control"),
	})
	if err == nil {
		err = errors.Join(p.metrics.Register(newExpiryGauge(server.Fleet.Expiries)), p.followPrometheus(server.Canary))
	}
	if err != nil {
		return errors.Join(err, raft.Close())
	}
	p.onReload(func(s *settings) error { server.Replica.SetRegions(s.regions); return nil }, "regions")
	p.onReload(func(s *settings) error { return server.Replica.SetHistory(s.server.history) }, "server.history.keep", "server.history.max_age")
	limiter := httpapi.NewLimiter(cfg.rates)
	p.onReload(func(s *settings) error { limiter.Set(s.server.rates); return nil }, rateFields()...)
	api := httpapi.New(httpapi.Config{
		Services: server.Services(),
		Sessions: sessions, ACLEnabled: !p.cfg.withoutACL, Version: Version, Ready: p.readyWith(raft.Ready), Page: web.Page(),
		DefaultTokenTTL: cfg.defaultTokenTTL,
		VerifyCAProof:   func(proof string) error { return p.Credentials().Trust().VerifyPossession(proof, time.Now()) },
		Metrics:         p.metricsHandler(), Requests: requests, Limiter: limiter, Logger: p.log.With("part", "http"),
	})
	g.Go(func() error {
		err := server.Run(ctx)
		return errors.Join(err, raft.Close())
	})
	g.Go(func() error {
		return serveHTTP(ctx, p.endpoint.Listener(transport.KindControl), internalHandler(requests.Measure(server.RPC()), api), p.log)
	})
	if enrolment != nil {
		g.Go(func() error {
			return serveHTTP(ctx, p.endpoint.Listener(transport.KindEnrol), server.Fleet.EnrolHandler(), p.log)
		})
	}
	p.apps.Handle(rpc.ViaServer+"/", server.AppIO.Handler())
	g.Go(func() error { return serveHTTP(ctx, p.public, api, p.log) })
	if !p.cfg.embedded() {
		g.Go(func() error { return keepHeapRoomy(ctx) })
	}
	g.Go(func() error { p.confirmMembership(ctx, raft); return nil })
	g.Go(func() error { return p.followRemovals(ctx) })
	g.Go(func() error { return p.watchServers(ctx, fsm) })
	g.Go(func() error { // the process ends with the disk, and whoever restarts it has it look again
		select {
		case <-raft.Failed():
		case <-ctx.Done():
		}
		if left, ok := errors.AsType[raftnode.LeftBehindError](raft.Err()); ok {
			return errors.Join(left, p.stayOutIfConfirmed(context.WithoutCancel(ctx), left))
		}
		if ctx.Err() != nil {
			return nil
		}
		return raft.Err()
	})
	return nil
}

// internalHandler serves the internal protocol to every role, and passed-on requests
// of the public API to servers only.
func internalHandler(rpc, api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/rpc/") {
			rpc.ServeHTTP(w, r)
			return
		}
		if id, ok := starling.IdentityFrom(r.Context()); !ok || !id.Has(starling.RoleServer) {
			http.Error(w, "only servers can forward requests", http.StatusForbidden)
			return
		}
		api.ServeHTTP(w, r)
	})
}

// peerStats asks another server how its Raft is.
func (p *Process) peerStats(ctx context.Context, peer raftnode.Peer) (raftnode.PeerStats, error) {
	c := rpc.Client{HTTP: &http.Client{Transport: oneServer{p.toServers, peer.Addr}}}
	st, err := c.Status(ctx)
	if err == nil && st.Name != peer.Name {
		return raftnode.PeerStats{}, fmt.Errorf("%w: reached %.63s instead of %s at %s", starling.ErrUnavailable, st.Name, peer.Name, peer.Addr)
	}
	return raftnode.PeerStats{
		LastContact: time.Duration(st.LastContactMS) * time.Millisecond,
		LastTerm:    st.LastTerm, LastIndex: max(st.LastIndex, st.Index),
	}, err
}

// raftPeers is the gossip's view of the servers of this region.
func (p *Process) raftPeers() []raftnode.Peer {
	var peers []raftnode.Peer
	reserved := p.pool.Reserved()
	for _, n := range p.pool.Members() {
		if !n.Has(starling.RoleServer) {
			continue
		}
		state := raftnode.PeerFailed
		switch p.pool.State(n.Name) {
		case membership.StateAlive:
			state = raftnode.PeerAlive
		case membership.StateLeft:
			state = raftnode.PeerLeft
		}
		if p.removals.Has(reserved[n.Name][tagServerID]) {
			state = raftnode.PeerLeft
		}
		peers = append(peers, raftnode.Peer{Name: n.Name, Addr: n.Addr, State: state, Tags: reserved[n.Name]})
	}
	return peers
}

func (p *Process) gossipKeyID() string {
	if keys := p.pool.OwnKeys(); len(keys) > 0 {
		return starling.GossipKeyID(keys[0])
	}
	return ""
}

func (p *Process) memberVersions() map[string]string {
	versions := map[string]string{}
	for name, tags := range p.pool.Reserved() {
		versions[name] = tags[rpc.TagVersion]
	}
	return versions
}

func (p *Process) dialCell(ctx context.Context, addr string) (net.Conn, error) {
	return p.endpoint.Dial(ctx, addr, transport.KindCell)
}

func (p *Process) dialApp(ctx context.Context, addr string) (net.Conn, error) {
	return p.endpoint.Dial(ctx, addr, transport.KindApp)
}

func (p *Process) feedSigner() cell.Signer { return p.Credentials() }

// cellKey derives the gossip key of one of the region's cells from the one that the region uses.
func (p *Process) cellKey(cell string, epoch uint64) ([]byte, error) {
	return cellKey(p.pool.OwnKeys()[0], p.cfg.region, cell, epoch)
}

func (p *Process) dialControl(ctx context.Context, addr string) (net.Conn, error) {
	return p.endpoint.Dial(ctx, addr, transport.KindControl)
}

// listenHTTP opens the public API's port, with TLS unless the configuration says no.
func (p *Process) listenHTTP() (net.Listener, error) {
	l, err := hostnet.OrSystem(p.cfg.embedding.Network).ListenTCP(p.cfg.httpAddr)
	if err != nil {
		return nil, fmt.Errorf("http: %w: set another port in ports { http = … }, or stop the process that is using it", err)
	}
	if p.cfg.plainHTTP {
		return l, nil
	}
	return tls.NewListener(l, &tls.Config{
		GetCertificate: p.httpCertificate,
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
	}), nil
}

// serveHTTP serves h on l until ctx ends. Requests that came over QUIC carry the
// identity in the caller's certificate.
func serveHTTP(ctx context.Context, l net.Listener, h http.Handler, log *slog.Logger) error {
	s := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: readHeaderWithin,
		IdleTimeout:       idleHTTPConnLife,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			if q, ok := c.(*transport.Conn); ok && q.Kind() != transport.KindEnrol { // those are nobody yet
				return starling.WithIdentity(ctx, q.Peer())
			}
			return ctx
		},
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: pingHTTPAfter, WriteByteTimeout: writeHTTPWithin,
			MaxReceiveBufferPerConnection: connWindowBytes, MaxReceiveBufferPerStream: streamWindowBytes,
		},
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		<-ctx.Done()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainHTTPWithin)
		defer cancel()
		if s.Shutdown(drain) != nil {
			s.Close() // long polls and streams end here
		}
	}()
	err := s.Serve(l)
	if ctx.Err() == nil {
		return fmt.Errorf("http: %w", err)
	}
	<-stopped
	return nil
}
