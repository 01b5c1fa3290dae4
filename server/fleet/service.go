// Package fleet admits hosts and machines, publishes their goals, and receives the reports of their cells.
//
//   - enrol.go, hosts.go, jointokens.go, register.go, receipt.go: joining. ephemeral.go, replaced.go: leaving.
//   - goals.go, feed.go, signedfeed.go: what machines are sent. foreigngoals.go, feedpace.go: how often.
//     silentcells.go: cells that have lost the servers' addresses.
//   - cellreport.go, distrust.go: what machines report, and their requests under max_unavailable.
//   - nodes.go, cells.go, nodeask.go, drill.go, faults.go, freedisk.go, versions.go: listings. workers.go: draining workers.
//   - certificates.go, keyring.go, upgrades.go: renewals, gossip keys and self-upgrades.
//   - imageform.go: whether all nodes read images with split layers.
package fleet

import (
	"context"
	"crypto/ed25519"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	Secrets           Secrets
	Operator          Operator
	Jobs              Jobs
	CA                func() starling.Digest
	CellKey           func(cell string, epoch uint64) ([]byte, error)
	Enrolment         *Enrolment
	Expiries          func() []starling.Expiry
	HostJoins         HostJoins
	Keys              Keys
	Renew             func(id starling.Identity, key ed25519.PublicKey) (chainPEM []byte, err error)
	RenewExpired      func(chain [][]byte) (chainPEM []byte, err error)
	Authorities       func() rpc.Authorities
	Revoked           func(names []string)
	FeedSigner        func() cell.Signer
	Enrolled, Renewed func(error) // count the results for metrics
}

// Secrets is what this package uses of secrets.Service.
type Secrets interface {
	Reseal(ctx context.Context, actor string) (*starling.Resealed, error)
}

// Operator is what this package uses of operator.Service.
type Operator interface {
	TransferLeadership(ctx context.Context, actor, to string) error
}

// Jobs is what this package uses of jobs.Service.
type Jobs interface {
	AnnotateWorker(t *replica.Term, n *starling.NodeStatus)
}

// Service implements httpapi.Fleet, which documents those methods.
type Service struct {
	feedSlots  rpc.FeedSlots
	feedDelays rate.Sometimes

	replica   *replica.Replica
	cfg       Config
	feed      machineFeed
	doubted   chan struct{} // a token for each machine that may be a copy of another
	enrolling chan struct{} // a token for each enrolment in progress
	rekeying  sync.Mutex    // held while the keyring changes
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{feedSlots: make(rpc.FeedSlots, wholeFeedsAtOnce), feedDelays: rate.Sometimes{Interval: time.Minute}, replica: r, cfg: cfg, doubted: make(chan struct{}, maxDoubted), enrolling: make(chan struct{}, maxEnrolling)}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteProbe, s.serveProbe),
		rpcapi.Handle(rpc.RouteCertificates, s.serveCertificates),
		rpcapi.Handle(rpc.RouteRenewMember, s.serveRenewMember),
		rpcapi.Handle(rpc.RouteAuthorities, s.serveAuthorities),
		rpcapi.Handle(rpc.RouteUpgrade, s.serveUpgrade),
		rpcapi.Handle(rpc.RouteRegister, s.serveRegister),
		rpcapi.Handle(rpc.RouteRenew, s.serveRenew),
		rpcapi.HandleNoContent(rpc.RouteLeave, s.serveLeave),
		rpcapi.Handle(rpc.RouteFeed, s.serveFeed),
		rpcapi.Handle(rpc.RouteCellReport, s.serveCellReport),
		rpcapi.Handle(rpc.RouteTurns, s.serveTurns),
		rpcapi.Handle(rpc.RouteMember, s.serveMember),
		rpcapi.Handle(rpc.RouteAdmit, s.serveAdmit),
		rpcapi.HandleNoContent(rpc.RouteAdmitHost, s.serveAdmitHost),
		rpcapi.Handle(rpc.RouteCells, s.serveCells),
		rpcapi.Handle(rpc.RouteSplitImages, s.serveSplitImages),
	}
}

// Run publishes the feed and the revocations until ctx ends. It runs on every server.
func (s *Service) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.feedGoals(ctx) })
	if s.cfg.Revoked != nil {
		g.Go(func() error { return s.watchRevoked(ctx) })
	}
	return g.Wait()
}

// Lead contacts silent cells, and removes expired ephemeral machines.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, s.callSilentCells, replica.Repeated("cannot remove ephemeral machines; retrying", s.removeExpired))
}
