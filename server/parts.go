package server

import (
	"context"
	"slices"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/artifacts/caches"
	"github.com/starlingdeploy/starling/server/artifacts/copies"
	"github.com/starlingdeploy/starling/server/auth/access"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/canary"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/jobs"
	"github.com/starlingdeploy/starling/server/notify"
	"github.com/starlingdeploy/starling/server/notify/sinks"
	"github.com/starlingdeploy/starling/server/operator"
	"github.com/starlingdeploy/starling/server/pushes"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/regions"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
	"github.com/starlingdeploy/starling/server/schedule"
	"github.com/starlingdeploy/starling/server/status"
)

// wireParts creates the replica and the features, each after those that it uses.
func (s *Server) wireParts() {
	cfg := &s.cfg
	r := replica.New(replica.Config{
		Region: cfg.Region, Name: cfg.Name, Raft: cfg.Raft, FSM: cfg.FSM, Members: cfg.Members, CaughtUp: cfg.CaughtUp,
		Regions: cfg.Regions, DialControl: cfg.DialControl, DialRegion: cfg.DialRegion, DialCell: cfg.DialCell, AwaitSilence: cfg.AwaitSilence,
		Replicas: cfg.Replicas, CellMax: cfg.CellMax, CellQuiet: cfg.CellQuiet, Settle: cfg.Settle, TakeoverAfter: cfg.TakeoverAfter,
		History: cfg.History, UpgradedFromLevel4: cfg.UpgradedFromLevel4, GossipKeyID: cfg.GossipKeyID, Versions: cfg.Versions,
		Credentials: cfg.Credentials, SealKeys: cfg.SealKeys, AuditDir: cfg.AuditDir, Poster: notify.NewPoster(cfg.NotifyLocal, cfg.ClientCert.TLS(nil)),
		Committed: s.metrics.committed, Logger: cfg.Logger, Now: cfg.Now, Rand: cfg.Rand,
	})
	s.Replica, s.Caches, s.Canary, s.Sinks = r, caches.New(r), canary.New(r), sinks.New(r)
	blobs := artifacts.Config{Blobs: cfg.Blobs, Sign: cfg.Sign, VerifyAttestation: cfg.VerifyAttestation, Drop: cfg.Drop, Demote: cfg.Demote}
	if cfg.Backup.Bucket != nil {
		blobs.StoredManifest = cfg.Backup.NewReader().Manifest
	}
	s.Artifacts = artifacts.New(r, blobs)
	s.Backup = backup.New(r, cfg.Backup, s.Artifacts.ReadCached)
	s.Access = access.New(r, access.Config{ResetFile: cfg.ResetFile, Session: cfg.Session})
	s.Secrets = secrets.New(r, secrets.Config{Codec: cfg.Confidant, Statuses: func(ctx context.Context, app string) (*starling.AppStatusList, error) {
		return s.Status.AppStatuses(ctx, app)
	}})
	s.Operator = operator.New(r, operator.Config{Removals: cfg.Removals, Stop: cfg.Stop})
	s.Copies = copies.New(r, copies.Config{Probe: cfg.Probe, Left: cfg.Left, Machine: func(ctx context.Context, name string) (starling.Node, error) {
		return s.Fleet.MachineNode(ctx, name)
	}})
	s.Deploy = deploy.New(r, deploy.Config{
		GoalBytes: func() int { return s.Fleet.GoalBytes() },
		Copies:    s.Copies, Canary: s.Canary, Secrets: s.Secrets, Artifacts: s.Artifacts, VerifyAttestation: cfg.VerifyAttestation,
		CurrentTags: func(ctx context.Context, app *starling.App, sha string) (buildinputs.Tags, error) {
			return s.Jobs.CurrentTags(ctx, app, sha)
		},
		CompareCommits: func(ctx context.Context, app *starling.App, pairs []starling.OutOfOrder) ([]starling.OutOfOrder, error) {
			return s.Jobs.CompareCommits(ctx, app, pairs)
		},
		Repository: func(ctx context.Context, app, ref string) (*starling.Repository, error) {
			return s.Jobs.Repository(ctx, app, ref)
		},
		InspectImage: func(ctx context.Context, app *starling.App, image string, archs []string) (*starling.ImageInfo, error) {
			return s.Jobs.InspectImage(ctx, app, image, archs)
		},
	})
	s.Pushes = pushes.New(r, pushes.Config{Deploy: s.Deploy})
	s.Jobs = jobs.New(r, jobs.Config{
		Secrets: s.Secrets, Pushes: s.Pushes, Artifacts: s.Artifacts, Blobs: cfg.Blobs,
		ImageForm: func(ctx context.Context, t *replica.Term) rpc.ImageForm { return s.Fleet.ImageForm(ctx, t) },

		RunningImage: s.Deploy.RunningImage,
	})
	s.Fleet = fleet.New(r, fleet.Config{
		Secrets: s.Secrets, Operator: s.Operator, Jobs: s.Jobs,
		CA: cfg.CA, CellKey: cfg.CellKey, Enrolment: cfg.Enrolment, Expiries: cfg.Expiries, HostJoins: cfg.HostJoins, Keys: cfg.Keys,
		Renew: cfg.Renew, RenewExpired: cfg.RenewExpired, Authorities: cfg.Authorities, Revoked: cfg.Revoked, FeedSigner: cfg.FeedSigner,
		Enrolled: s.metrics.enrolled, Renewed: s.metrics.renewed,
	})
	s.AppIO = appio.New(r, appio.Config{DialApp: cfg.DialApp, Machine: s.Fleet.MachineNode, Secrets: s.Secrets.Values})
	s.Schedules = schedule.New(r, s.AppIO)
	s.Status = status.New(r, status.Config{Backup: s.Backup, Warnings: []func() []starling.Warning{s.Copies.Warnings, s.Pushes.Warnings, s.Sinks.Warnings, s.AppIO.Warnings, s.Schedules.Warnings, s.Fleet.ProcessWarnings}, Fleet: s.Fleet, Deploy: s.Deploy, Artifacts: s.Artifacts, Account: cfg.Account, Left: cfg.Left, SignedBy: cfg.SignedBy, TotalsFile: cfg.TotalsFile, Output: s.AppIO.AppOutput, DiffCommits: s.Jobs.DiffCommits})
	s.Regions = regions.New(r, regions.Config{Secrets: s.Secrets, Status: s.Status, Artifacts: s.Artifacts, Blobs: cfg.Blobs, Introductions: cfg.HostJoins.Privileged})
}

func (s *Server) routeTable() []rpcapi.Handler {
	return slices.Concat(
		s.Access.Routes(), s.AppIO.Routes(), s.Artifacts.Routes(), s.Caches.Routes(), s.Copies.Routes(), s.Deploy.Routes(), s.Fleet.Routes(),
		s.Jobs.Routes(), s.Operator.Routes(), s.Pushes.Routes(), s.Regions.Routes(), s.Secrets.Routes(), s.Status.Routes(),
		s.Backup.Routes(),
	)
}

func (s *Server) leaderLoops() []replica.Loop {
	return []replica.Loop{s.Artifacts.Lead, s.Backup.Lead, s.Canary.Lead, s.Deploy.Lead, s.Fleet.Lead, s.Jobs.Lead, s.Pushes.Lead, s.Regions.Lead, s.Schedules.Lead, s.Secrets.Lead, s.Sinks.Lead, s.trace}
}

// Services returns the services behind the HTTP API.
func (s *Server) Services() httpapi.Services {
	return httpapi.Services{
		State: s.Replica, Router: s.Replica.Router, Auditor: s.Replica.Trail,
		Access: s.Access, AppIO: s.AppIO, Artifacts: s.Artifacts, Caches: s.Caches, Deploy: s.Deploy, Fleet: s.Fleet, Jobs: s.Jobs,
		Operator: s.Operator, Pushes: s.Pushes, Regions: s.Regions, Schedules: s.Schedules, Secrets: s.Secrets, Sinks: s.Sinks, Status: s.Status,
	}
}
