// Package status answers questions about apps, deployments and regions. It changes no replicated state.
package status

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	Fleet     Fleet
	Deploy    Deploy
	Account   func(ctx context.Context, addr string, artifact starling.Digest) ([]byte, error)
	Artifacts *artifacts.Store
	Backup    *backup.Service
	Left      func(member string) bool
	SignedBy  func(envelope []byte, artifact starling.Digest) (*starling.Signature, error)

	// Output is appio.Service.AppOutput, which masks secrets.
	Output func(context.Context, starling.OutputQuery) (read func(func(starling.Output) error) error, err error)

	// DiffCommits is jobs.Service.DiffCommits.
	DiffCommits func(ctx context.Context, app, from, to string) (*starling.CommitDiff, error)

	TotalsFile string

	Warnings []func() []starling.Warning // of other features
}

// Fleet is what this package uses of fleet.Service.
type Fleet interface {
	Cells() []starling.CellStatus
	ExpiryWarnings() []starling.Warning
	MachineNode(ctx context.Context, name string) (starling.Node, error)
	MemberStatuses() []starling.NodeStatus
	VersionWarnings() []starling.Warning
}

// Deploy is what this package uses of deploy.Service.
type Deploy interface {
	Refused(d *starling.Deployment) []starling.Action
	LimitWarnings() []starling.Warning
	ReadinessOf(ctx context.Context, regions []string, q *rpc.ReadinessRequest) map[string]rpc.Readiness
	ReleaseCopies(ctx context.Context, v raftfsm.View, app *starling.App) map[starling.Generation]*starling.Copies
	RunningRegions(v raftfsm.View, app string) []string
	WithImage(d *starling.Deployment) *starling.Deployment
}

// Service implements httpapi.Status, which documents those methods.
type Service struct {
	recent  recent[listOfApps]
	replica *replica.Replica
	cfg     Config
	cache   statusCache
	counts  countCopies
	last    lastAnswers
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	s := &Service{replica: r, cfg: cfg, last: lastAnswers{regions: map[string]control.RegionAnswer{}}}
	if err := s.loadTotals(); err != nil {
		r.Logger.Warn("cannot load the regions' last known machine totals", "file", cfg.TotalsFile, "err", err)
	}
	return s
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteAppCounts, s.serveAppCounts),
		rpcapi.Handle(rpc.RouteAppCountChanges, s.serveAppCountChanges),
		rpcapi.Handle(rpc.RouteProgress, s.serveProgress),
		rpcapi.Handle(rpc.RouteAccount, s.serveAccount),
	}
}
