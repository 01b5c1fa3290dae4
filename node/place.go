package node

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// Pace of registering.
const (
	registerWithin     = 30 * time.Second // servers may wait for two thirds of it, for a machine that has moved
	registerBackoffMin = 250 * time.Millisecond
	registerBackoffMax = 10 * time.Second
	aloneRetry         = 30 * time.Second // of a machine that finds nobody of its cell
	companyWithin      = 10 * time.Second // members of the cell before are kept for so long
	maxPortTries       = 20               // for one that is free for TCP and UDP
	offerTagsWithin    = 10 * time.Second // somebody waits for the reload
	findServersWithin  = 5 * time.Second  // in the region's gossip
)

// place keeps a machine in its cell. Its goroutine, run, owns it.
type place struct {
	p      *Process
	log    *slog.Logger
	node   starling.Node // what it announces in its cell
	port   string        // of its gossip in the cell
	gossip string        // host:port of that, as registered
	member *cell.Member
	moved  chan struct{}           // room for one: it is to register again
	retag  func(map[string]string) // tells the agent of other tags

	receipt atomic.Pointer[rpc.SignedText] // of ticket, for any goroutine

	unreachable atomic.Bool // its peers cannot reach it
	hadCompany  bool        // at the last check
	packets     uint64      // that the cell's pool had received at the last check

	ticket     rpc.Ticket       // no Cell: none yet
	registered bool             // the last try went well
	cell       *membership.Pool // nil: none yet
	following  func()           // ends what follows the cell's pool, and waits for it
}

func (p *Process) newPlace() (*place, error) {
	port := strconv.Itoa(p.cfg.cellPort)
	if p.cfg.cellPort == 0 { // servers are told the port before there is a pool
		var err error
		if port, err = anyPort(p.cfg.bind); err != nil {
			return nil, err
		}
	}
	pl := &place{
		p: p, log: p.log.With("part", "place"), node: p.node(starling.RoleMachine), port: port, gossip: net.JoinHostPort(p.cfg.advertise, port),
		moved: make(chan struct{}, 1),
	}
	pl.node.HTTP = "" // of another role
	t, err := readTicket(p.cfg.dataDir)
	switch {
	case err == nil && t.Region != p.cfg.region:
		pl.log.Warn("ignoring the saved cell assignment: it belongs to another region", "region", t.Region)
	case err == nil:
		pl.ticket = t
		pl.receipt.Store(t.Receipt)
		pl.node.Tags = t.Tags // its join token's too
	case !errors.Is(err, fs.ErrNotExist):
		pl.log.Warn("ignoring the saved cell assignment", "error", err)
	}
	pl.member, err = p.newMember(pl.node, pl.move)
	return pl, err
}

// move has this machine register again, as its cell wants.
func (pl *place) move() {
	select {
	case pl.moved <- struct{}{}:
	default:
	}
}

// anyPort returns a port that nobody uses just now, for TCP and UDP.
func anyPort(host string) (string, error) {
	var errs []error
	for range maxPortTries {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			return "", fmt.Errorf("find a free port for gossip: %w", err)
		}
		_, port, err := net.SplitHostPort(l.Addr().String())
		if err != nil {
			return "", errors.Join(err, l.Close())
		}
		u, err := net.ListenPacket("udp", net.JoinHostPort(host, port))
		if err == nil {
			return port, errors.Join(u.Close(), l.Close())
		}
		errs = append(errs, err, l.Close())
	}
	return "", fmt.Errorf("find a free port for gossip: %w", errors.Join(errs...))
}

// run enters the cell that is kept on disk, registers, and registers again whenever the
// machine is told to move or finds itself alone. It returns when ctx ends, or with the
// reason for which this machine must not go on.
func (pl *place) run(ctx context.Context) (err error) {
	// Another machine of this name must not be taken for gone with this one. Nor must a wave go on without one that is upgrading.
	defer func() {
		silently := errors.Is(err, starling.ErrConflict) || pl.p.restarting.Load()
		if pl.ticket.Ephemeral && !silently {
			pl.tellLeaving(ctx)
		}
		pl.leave(silently)
	}()
	if t := pl.ticket; t.Cell != "" {
		if err := pl.enter(ctx, t, false); err != nil {
			return err
		}
	}
	var wait, backoff time.Duration
	for {
		if err := pl.pause(ctx, wait); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		t, err := pl.register(ctx, pl.p.live.Load().machine.Tags)
		pl.registered = pl.registered && err == nil
		switch {
		case err == nil:
			if err := pl.enter(ctx, t, true); err != nil {
				return err
			}
			pl.registered = true
			backoff, wait = 0, pl.nextLook()
			continue
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, starling.ErrConflict): // the servers have waited for the other one to be gone
			return &NotLetIn{err}
		}
		if pl.cell == nil && pl.p.cfg.seeksServers {
			if err := pl.findServers(ctx); err != nil {
				return err
			}
		}
		if backoff == 0 {
			pl.log.Warn("cannot register with the region's servers; retrying", "error", err)
		}
		backoff = min(max(2*backoff, registerBackoffMin), registerBackoffMax)
		wait = backoff/2 + rand.N(backoff) // so that a fleet does not ask in step
	}
}

// pause waits until it is time to register: for wait, and then for as long as this machine
// has company in its cell; or until it is told to move. Its error is the reason for which this machine
// must not go on.
func (pl *place) pause(ctx context.Context, wait time.Duration) error {
	var failed <-chan struct{}
	if pl.cell != nil {
		failed = pl.cell.Failed()
	}
	for {
		select {
		case <-time.After(wait):
			if pl.cell == nil || !pl.registered || pl.checkReachable() || pl.alone() {
				return nil
			}
			wait = pl.nextLook()
		case <-pl.moved:
			return nil
		case <-failed:
			return &NotLetIn{pl.cell.Err()}
		case <-ctx.Done():
			return nil
		}
	}
}

// tellLeaving tells the servers directly, because a whole cell may shut down at once, with nobody left to report it.
func (pl *place) tellLeaving(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dialServerWithin)
	defer cancel()
	if err := rpc.RouteLeave.Send(ctx, pl.p.Servers, rpc.None{}); err != nil {
		pl.log.Warn("cannot tell the servers that this machine is leaving; they will remove it later", "error", err)
	}
}

// checkReachable finds out whether peers can reach this machine, and reports whether the servers must be told.
func (pl *place) checkReachable() (tell bool) {
	packets := pl.cell.PacketsReceived()
	unreachable := packets == pl.packets && !pl.alone() && pl.hadCompany
	pl.packets, pl.hadCompany = packets, !pl.alone()
	was := pl.unreachable.Swap(unreachable)
	if unreachable && !was {
		pl.log.Warn("peers cannot reach this machine: check advertise, NAT and the firewall with `starling doctor`", "gossip", pl.gossip)
	}
	return unreachable || was
}

// nextLook returns after which time to see whether this machine is alone.
func (pl *place) nextLook() time.Duration { return aloneRetry/2 + rand.N(aloneRetry) }

func (pl *place) register(ctx context.Context, tags map[string]string) (rpc.Ticket, error) {
	ctx, cancel := context.WithTimeout(ctx, registerWithin)
	defer cancel()
	cfg := pl.p.cfg
	leaf, err := x509.ParseCertificate(pl.p.Credentials().Chain()[0])
	if err != nil {
		return rpc.Ticket{}, fmt.Errorf("read this machine's certificate: %w", err)
	}
	key, _ := leaf.PublicKey.(ed25519.PublicKey) // all enrolled machines have one
	return pl.p.Servers.Register(ctx, rpc.RegisterRequest{
		Name: cfg.name, Zone: cfg.zone, Rack: cfg.rack, Tags: tags, Gossip: pl.gossip, Receipt: pl.receipt.Load(),
		Addr: pl.p.endpoint.Addr(), Unreachable: pl.unreachable.Load(), CertKey: pki.KeyDigest(key),
	})
}

// offerTags asks the servers to record other tags; any goroutine may. A field error says that they refuse.
func (pl *place) offerTags(ctx context.Context, tags map[string]string) error {
	node := pl.p.node(starling.RoleMachine)
	node.Tags = tags
	if err := membership.CheckMachine(pl.p.Credentials().Identity.Cluster, &node); err != nil {
		return starling.Invalidf("machine.tags", "%s", strings.TrimPrefix(err.Error(), "tags: "))
	}
	ctx, cancel := context.WithTimeout(ctx, offerTagsWithin)
	defer cancel()
	_, err := pl.register(ctx, tags)
	if errors.Is(err, starling.ErrForbidden) || errors.Is(err, starling.ErrConflict) {
		return starling.Invalidf("machine.tags", "rejected by the servers: %v", err)
	}
	return err
}

// takeTags goes by the tags that the servers have recorded: the file's, and the join token's.
func (pl *place) takeTags(tags map[string]string) {
	if maps.Equal(pl.node.Tags, tags) {
		return
	}
	if err := pl.cell.SetNodeTags(tags); err != nil {
		pl.log.Error("failed to update this machine's tags; keeping the previous ones", "error", err)
		return
	}
	pl.node.Tags = tags
	pl.retag(tags)
}

// openCell starts gossip in the cell of a ticket.
func (pl *place) openCell(t rpc.Ticket, fresh bool) (*membership.Pool, error) {
	p := pl.p
	if err := forgetCells(p.cfg.dataDir, t.Cell); err != nil {
		return nil, fmt.Errorf("delete the data of former cells: %w", err)
	}
	dir := cellDir(p.cfg.dataDir, t.Cell)
	pool, err := membership.Start(membership.Config{
		Cluster: p.Credentials().Identity.Cluster, Cell: t.Cell, Node: pl.node, Reserved: map[string]string{rpc.TagVersion: Version},
		Bind: net.JoinHostPort(p.cfg.bind, pl.port), Advertise: p.cfg.advertise, Network: p.cfg.embedding.Network,
		Key: t.Key, Plaintext: len(t.Key) == 0, KeyringFile: filepath.Join(dir, "keyring.json"), Join: t.Seeds,
		PeersFile: filepath.Join(dir, "peers.json"), Logger: p.log.With("part", "gossip", "cell", t.Cell),
	})
	if err == nil && fresh && len(t.Key) > 0 { // it goes before what the keyring holds
		if err = pool.SetKey(t.Key); err != nil {
			err = errors.Join(err, pool.Close())
		}
	}
	return pool, err
}

// enter takes up a ticket: it opens the pool of its cell, after leaving the one before, since
// both use one port. Fetches go on meanwhile, with the members that were known before. A
// fresh ticket is of now, and not from disk.
func (pl *place) enter(ctx context.Context, t rpc.Ticket, fresh bool) error {
	if pl.cell != nil && pl.ticket.Cell == t.Cell {
		return pl.renew(t)
	}
	retries := 0
	if pl.cell != nil {
		retries = 100 // five seconds
	}
	before := pl.leave(false)
	pool, err := reopenPort(ctx, retries, func() (*membership.Pool, error) { return pl.openCell(t, fresh) })
	if err != nil {
		return fmt.Errorf("join cell %s: %w", t.Cell, err)
	}
	following, stop := context.WithCancel(ctx)
	var owned sync.WaitGroup
	pl.cell, pl.following = pool, func() { stop(); owned.Wait() }
	peers := pl.p.peers
	peers.edit(func() { peers.cell, peers.before = pool, before })
	owned.Go(func() { peers.follow(following, pool) })
	owned.Go(func() {
		if len(t.Seeds) > 0 {
			select {
			case <-pool.Joined(): // before that it would take itself for the cell's speaker
			case <-time.After(companyWithin):
			case <-following.Done():
				return
			}
		}
		peers.edit(func() { peers.before = nil })
		pl.member.Enter(pl.as(t), pool)
	})
	pl.log.Info("joined a cell", "cell", t.Cell, "slot", t.Slot, "gossip", pool.Addr())
	return pl.keep(t)
}

// as is what the member is told of a ticket.
func (pl *place) as(t rpc.Ticket) cell.Place {
	servers := slices.Clone(t.Servers)
	for _, a := range pl.p.ownServers() {
		if !slices.Contains(servers, a) {
			servers = append(servers, a)
		}
	}
	return cell.Place{Cell: t.Cell, Version: t.Version, KeyEpoch: t.KeyEpoch, Gossip: pl.gossip, Servers: servers}
}

// renew takes a ticket of the cell that this machine is in.
func (pl *place) renew(t rpc.Ticket) error {
	pl.cell.Seed(t.Seeds)
	place := pl.as(t)
	switch own := pl.cell.OwnKeys(); {
	case len(t.Key) == 0 || len(own) > 0 && bytes.Equal(own[0], t.Key):
	case pl.alone() && (pl.registered || t.KeyEpoch != pl.ticket.KeyEpoch): // at a start it may only not have found the others yet
		if err := pl.cell.SetKey(t.Key); err != nil {
			return err
		}
	default:
		place.KeyEpoch = 0 // the cell has yet to change its key, and this machine may be the one to do it
	}
	pl.member.Enter(place, pl.cell)
	return pl.keep(t)
}

func (pl *place) keep(t rpc.Ticket) error {
	pl.ticket = t
	pl.receipt.Store(t.Receipt)
	pl.takeTags(t.Tags)
	err := pl.p.writes.write("ticket", func() error { return writeTicket(pl.p.cfg.dataDir, t) })
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) { // the agent must stay to report it
		pl.log.Warn("cannot save the cell assignment; retrying", "error", err)
		return nil
	}
	return err
}

// alone reports whether no other member of the cell is known to live.
func (pl *place) alone() bool { return !pl.cell.HasCompany() }

// leave closes the cell's pool, without a word if silently, and returns the machines that were in it.
func (pl *place) leave(silently bool) []starling.Node {
	if pl.cell == nil {
		return nil
	}
	before := pl.cell.Members()
	pl.following()
	peers := pl.p.peers
	peers.edit(func() { peers.cell, peers.before = nil, before })
	var left error
	if !silently {
		left = pl.cell.Leave()
	}
	if err := errors.Join(left, pl.cell.Close()); err != nil {
		pl.log.Warn("cannot leave the cell's gossip", "cell", pl.ticket.Cell, "error", err)
	}
	pl.cell = nil
	return before
}

// findServers looks up the servers in the region's gossip, and leaves it again: the cell gossips on the same port.
func (pl *place) findServers(ctx context.Context) error {
	key, err := pl.p.live.Load().gossip.readKey()
	if err != nil {
		return fmt.Errorf("look for servers in the region's gossip: %w", err)
	}
	pool, err := pl.p.openRegion(key, starling.RoleMachine)
	if err != nil {
		return fmt.Errorf("look for servers in the region's gossip: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, findServersWithin)
	defer cancel()
	for ctx.Err() == nil {
		changed := pool.Changed()
		servers := slices.DeleteFunc(pool.Members(), func(n starling.Node) bool { return !n.Alive || !n.Has(starling.RoleServer) })
		if len(servers) > 0 {
			pl.p.peers.tell(servers)
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	if err := errors.Join(pool.Leave(), pool.Close()); err != nil {
		pl.log.Warn("cannot leave the region's gossip", "error", err)
	}
	return nil
}

// reopenPort retries while a port that was just closed is in use: a child process holds its socket from fork until exec.
func reopenPort(ctx context.Context, retries int, open func() (*membership.Pool, error)) (*membership.Pool, error) {
	pool, err := open()
	for ; retries > 0 && errors.Is(err, syscall.EADDRINUSE) && retry.Sleep(ctx, 50*time.Millisecond) == nil; retries-- {
		pool, err = open()
	}
	return pool, err
}
