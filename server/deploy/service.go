// Package deploy accepts apps and deployments, and the actions that people take on them. Package control advances them.
//
//   - apps.go: applying and submitting. creation.go: new apps. actions.go, rollback.go: later actions. idempotency.go: reused keys.
//   - targets.go, ports.go, rebuild.go, tags.go, lostfiles.go: checks and choices at submission.
//   - plan.go, planned.go: plans and approvals. readiness.go: queries to regions. replication.go: transfer times in a plan.
//   - environments.go, promotion.go: app families. quotas.go: retention. limits.go: the cluster's limits on apps and artifacts.
//   - images.go: the origin of a deployment's image, and warnings about it. fallback.go: automatic rollbacks.
//   - builds.go: builds without a deployment. commitorder.go: commits that are submitted out of order. refs.go: refs that are built already.
package deploy

import (
	"context"
	"sync"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/artifacts/copies"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	GoalBytes func() int // of the feed for machines

	Canary            Canary
	Secrets           Secrets
	Copies            *copies.Service
	Artifacts         *artifacts.Store
	VerifyAttestation func(attestation []byte, artifact starling.Digest) (*starling.Attestation, error)
	InspectImage      func(ctx context.Context, app *starling.App, image string, archs []string) (*starling.ImageInfo, error) // see jobs.Service
	CurrentTags       func(ctx context.Context, app *starling.App, sha string) (buildinputs.Tags, error)                      // the same

	CompareCommits func(ctx context.Context, app *starling.App, pairs []starling.OutOfOrder) ([]starling.OutOfOrder, error) // the same
	Repository     func(ctx context.Context, app, ref string) (*starling.Repository, error)                                 // the same
}

// Canary is what this package uses of canary.Service.
type Canary interface {
	CheckMetrics(ctx context.Context, app starling.App) error
	IgnoreMetrics(ctx context.Context, actor, id string, a starling.Action, reason string) error
	PlanMetrics(ctx context.Context, v raftfsm.View, d *starling.Deployment, p *starling.Plan)
}

// Secrets is what this package uses of secrets.Service.
type Secrets interface {
	CheckSealed(v raftfsm.View, name string) error
	Open(want *rpc.SecretVersions) (rpc.SecretValues, error)
	SourceURL(app *starling.App) (string, error)
	ApplySealed(ctx context.Context, actor string, app starling.App, apply func(starling.App) (*starling.App, error)) (*starling.App, error)
}

// Service implements httpapi.Deploy, which documents those methods.
type Service struct {
	replica  *replica.Replica
	cfg      Config
	creating sync.RWMutex                                      // read-locked from choosing an app's ID until it is committed
	declared memo[starling.Digest, starling.ImageDeclarations] // by artifact
	archived memo[string, *starling.Deployment]                // by ID: reading the archive is slow
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{replica: r, cfg: cfg}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteAppHome, s.serveAppHome),
		rpcapi.Handle(rpc.RouteProof, s.serveProof),
		rpcapi.Handle(rpc.RouteReadiness, s.serveReadiness),
	}
}

// Lead enforces quotas, reverts watched releases that fail, resolves refs, and ends deployments whose files are lost.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, replica.Repeated("cannot delete data that exceeds a quota; retrying", s.quotaJob()),
		replica.Repeated("cannot raise the limit on artifact records; retrying", s.raiseArtifactLimit),
		replica.Repeated("cannot roll back a failing release; retrying", s.RevertWatched),
		replica.Repeated("cannot look up the ref of a queued deployment", s.resolveRefs()),
		replica.Repeated("cannot end a deployment whose files are lost; retrying", s.failLost()))
}
