package httpapi

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Services are the parts of a server that the handlers call. All are required. Every change runs at the leader of the
// region concerned: the handlers ask the Router first, and forward the request if that is another server.
type Services struct {
	State     State
	Access    Access
	Secrets   Secrets
	Deploy    Deploy
	Pushes    Pushes
	Jobs      Jobs
	Fleet     Fleet
	Caches    Caches
	Regions   Regions
	Status    Status
	Operator  Operator
	Router    Router
	Artifacts Artifacts
	Sinks     Sinks
	Auditor   Auditor
	AppIO     AppIO
	Schedules Schedules
}

// State reads this server's copy of the region's state.
type State interface {
	View() raftfsm.View // for package privacy
	App(name string) (*starling.App, bool)
	Apps() []*starling.App
	Goal(app string) (*starling.Goal, bool) // in force
	// Deployment returns the record with live counts where this server has them.
	Deployment(id string) (*starling.Deployment, bool)
	Deployments(f starling.DeploymentFilter) []*starling.Deployment
	Leader() starling.LeaderStatus
	// AwaitReports returns once a new leader's memory is worth reading.
	AwaitReports(ctx context.Context)
	// WaitIndex returns the applied index as soon as it is above index, or when ctx ends.
	WaitIndex(ctx context.Context, index uint64) uint64
	// EventsAfter returns events after (index, n), oldest first, limit at most. gap is
	// true if older ones that the caller has not seen are gone.
	EventsAfter(index uint64, n, limit int) (events []starling.Event, gap bool)
	// Confirm returns once it is certain that this server led its region after the call
	// began and that it shows all that was committed before. ErrNotLeader: it does not lead.
	Confirm(ctx context.Context) error
}

// Access manages tokens, rules and sessions.
type Access interface {
	Rules() *starling.RuleSet // never nil
	ApplyRules(ctx context.Context, actor string, rules []starling.Rule, ifRevision *uint64) error
	// Authenticate returns the live token with this secret, or ErrForbidden.
	Authenticate(secret string) (*starling.Token, error)
	// EndSessions ends them in all regions.
	EndSessions(ctx context.Context, actor string, c starling.SessionChoice) error
	// BootstrapToken makes the first operator token, once.
	BootstrapToken(ctx context.Context) (*starling.IssuedToken, error)
	// ResetToken makes an operator token for who has put the digest of proof on this server's disk; else ErrForbidden.
	ResetToken(ctx context.Context, proof string) (*starling.IssuedToken, error)
	CreateToken(ctx context.Context, actor string, t starling.NewToken) (*starling.IssuedToken, error)
	Tokens() []*starling.Token
	RevokeToken(ctx context.Context, actor, id string) error
	// RevokeTokenCopy also accepts another region's token, which then stops working in this region only.
	RevokeTokenCopy(ctx context.Context, actor, id string) error
}

// Secrets manages the secrets of apps.
type Secrets interface {
	Secrets(app string) []starling.SecretStatus // by name
	SetSecret(ctx context.Context, actor, app, name string, value []byte) (*starling.SecretStatus, error)
	SetSecretIf(ctx context.Context, actor, app, name string, value []byte, exists bool) (*starling.SecretStatus, error)
	DeleteSecret(ctx context.Context, actor, app, name string) error
	// StoredSource returns an app's stored source.git if that stands for url, and otherwise url.
	StoredSource(app, url string) string
	// Reseal seals with the servers' newest key what is sealed with another one.
	Reseal(ctx context.Context, actor string) (*starling.Resealed, error)
}

// Deploy accepts apps, deployments and actions on them.
type Deploy interface {
	// ApplyApp creates or changes an app. It must have defaults set and be valid.
	ApplyApp(ctx context.Context, actor string, app starling.App, ifRevision *uint64) (*starling.App, error)
	// Submit reports false if an earlier submission with the same key is the answer.
	Submit(ctx context.Context, actor string, s starling.Submission) (*starling.Deployment, bool, error)
	// Build is Submit for a build without a deployment.
	Build(ctx context.Context, actor string, r starling.BuildRequest) (*starling.Deployment, bool, error)
	Builds(ctx context.Context, app string) ([]starling.BuildStatus, error)
	// OutOfOrder tells whether a deployment replaces a newer commit, or is replaced by an older one. It may ask a worker.
	OutOfOrder(ctx context.Context, id string) ([]starling.OutOfOrder, error)
	// Rollback submits the release with the given generation sequence; 0: the previous one.
	Rollback(ctx context.Context, actor, app string, o starling.RollbackOptions, key string, from starling.Origin) (*starling.Deployment, bool, error)
	RollbackPlan(ctx context.Context, app string, o starling.RollbackOptions) (*starling.RollbackPlan, error)
	// Order submits that an app is restarted, stopped, started or deleted.
	Order(ctx context.Context, actor, app string, order starling.Order, o starling.OrderOptions, key string, from starling.Origin) (*starling.Deployment, bool, error)
	Act(ctx context.Context, actor, id string, a starling.Action, o starling.ActionOptions) (*starling.Deployment, error)
	// Plan tells what a submission would do. Its spec, if any, must have defaults set and be valid.
	Plan(ctx context.Context, req starling.PlanRequest) (*starling.Plan, error)
	// WithImage returns d with the reference and digest of the image that its artifact was imported from, if any.
	WithImage(d *starling.Deployment) *starling.Deployment
	// Describe is WithImage, and adds warnings about volumes and ports. It may read from the caches.
	Describe(ctx context.Context, d *starling.Deployment) *starling.Deployment
	// DeploymentPlan tells what a deployment does, or did.
	DeploymentPlan(ctx context.Context, id string) (*starling.Plan, error)
	// Approve lets a deployment roll out. plan is the hash of the plan that was shown; zero:
	// none is named. *starling.StaleError: it is another by now.
	Approve(ctx context.Context, actor, id string, plan starling.Digest) (*starling.Deployment, error)
	// Emergency does so without the approvals that it waits for.
	Emergency(ctx context.Context, actor, id string, plan starling.Digest, reason string) (*starling.Deployment, error)
	// Retention tells what a quota deletes of an app; nil: its own.
	Retention(app string, q *starling.Quota) (*starling.Retention, error)
	SetQuota(ctx context.Context, actor, app string, q starling.Quota) error
	// Environments tells what the environments of a family run, by its name or that of one of its apps.
	Environments(ctx context.Context, name string) ([]starling.EnvironmentStatus, error)
	// CheckApp returns the error with which ApplyApp would refuse an app.
	CheckApp(ctx context.Context, app starling.App) error
}

// Pushes manages webhooks and receives their requests.
type Pushes interface {
	Webhooks() []*starling.Webhook // by name
	CreateWebhook(ctx context.Context, actor string, n starling.NewWebhook) (*starling.IssuedWebhook, error)
	DeleteWebhook(ctx context.Context, actor, name string) error
	// ReceivePush checks who sent a request and deploys what it says was pushed. The same
	// push again finds the deployments that it has made. ErrForbidden: it is not believed.
	ReceivePush(ctx context.Context, name string, h http.Header, body []byte) (*starling.PushOutcome, error)
	// PlausiblePush returns ErrForbidden for a request that ReceivePush would not believe
	// whatever its body is, which then need not be read.
	PlausiblePush(name string, h http.Header) error
	RotateWebhook(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error)
}

// Jobs reads logs and repositories. A read of a log waits a while if there is nothing new.
type Jobs interface {
	// Repository has a worker list what there is to deploy; ref "": the app's branch.
	Repository(ctx context.Context, app, ref string) (*starling.Repository, error)
	// PlannedCommits compares a plan's commit with that of the previous release. It returns nil if either has none.
	PlannedCommits(ctx context.Context, p *starling.Plan) *starling.CommitLog
	// Commits returns those of the deployments' commits that a build has recorded or a worker finds.
	Commits(ctx context.Context, deployments []string) []starling.Commit
	// BuildLog returns what there is of the whole log, as one text, from offset on.
	BuildLog(ctx context.Context, id string, offset int64) (starling.LogPart, error)
	// TimedLog is BuildLog with the time before each line. offset counts those prefixes too.
	TimedLog(ctx context.Context, id string, offset int64) (starling.LogPart, error)
	// Log returns what there is of each section after a place.
	Log(ctx context.Context, id string, at starling.LogPlace) (starling.LogNews, error)
}

// Fleet manages the region's machines, certificates and gossip keys.
type Fleet interface {
	// Certificates tells who holds which in this region; the leader knows.
	Certificates() (*starling.CertificateStatus, error)
	// DeploymentCells tells how the cells of the regions that take part stand, or, with
	// region, those of one.
	DeploymentCells(ctx context.Context, id, region string) ([]starling.CellProgress, error)
	Nodes(ctx context.Context, f starling.NodeFilter) []starling.NodeStatus // by name
	// Node returns a member of the region or a machine that it knows.
	Node(ctx context.Context, name string) (*starling.NodeDetail, error)
	// SetStanding changes what the region makes of a machine; ErrConflict if it is not what
	// it must be before.
	SetStanding(ctx context.Context, actor string, c starling.StandingChange) (*starling.Machine, error)
	// RemoveMachines removes the selected machines that are gone, and returns their names.
	RemoveMachines(ctx context.Context, actor string, r starling.NodeRemoval) ([]string, error)
	// RemoveMachine forgets a machine; a revoked one only with force.
	RemoveMachine(ctx context.Context, actor, name string, force bool) error
	Cells() []starling.CellStatus // by name
	// RotateCells gives a cell, or all, another gossip key.
	RotateCells(ctx context.Context, actor, cell string, all bool) error
	CreateJoinToken(ctx context.Context, actor string, n starling.NewJoinToken) (*starling.IssuedJoinToken, error)
	JoinTokens() []*starling.JoinToken
	RevokeJoinToken(ctx context.Context, actor, id string) error
	Keyring() (*starling.Keyring, error)
	ChangeKeyring(ctx context.Context, actor string, c starling.KeyringChange) (*starling.Keyring, error)
}

// Caches lists the region's blob caches.
type Caches interface {
	Caches() []starling.CacheStatus // by name
}

// Regions changes the homes of apps, and removes regions.
type Regions interface {
	// MoveApp gives an app up for another region, which takes it by itself.
	MoveApp(ctx context.Context, actor, app, to string) error
	// RemoveRegion removes a region that is unreachable and is the home of no app.
	RemoveRegion(ctx context.Context, actor, region string) (*starling.RemovedRegion, error)
	// TakeOver makes this region the home of another's apps. Without force it is refused
	// while any region hears that one or has seen more of it than this one.
	TakeOver(ctx context.Context, actor, region string, force bool) (*starling.Takeover, error)
}

// Status describes apps, deployments and regions.
type Status interface {
	// AppStatuses tells how all apps stand, or one.
	AppStatuses(ctx context.Context, app string) (*starling.AppStatusList, error)
	// RecentStatuses is AppStatuses for all apps. With many, callers share a result, which must not be modified.
	RecentStatuses(ctx context.Context) (*starling.AppStatusList, error)
	// Why things take as long as they do.
	// Why explains a deployment. machine, if not empty, is asked how the artifact came to
	// it; with region empty it is looked for in all regions that take part.
	Why(ctx context.Context, id, machine, region string) (*starling.Why, error)
	// DeploymentCurve tells how the artifact spread since the leader's term began; nothing
	// of what is long over.
	DeploymentCurve(ctx context.Context, id string) ([]starling.CurvePoint, error)
	// History lists an app's deployments, newest first, each with what it changed.
	History(f starling.DeploymentFilter) ([]starling.HistoryEntry, error)
	// Diff tells what lies between two deployments of an app.
	// Diff takes IDs of deployments, or release numbers.
	Diff(ctx context.Context, app, from, to string) (*starling.DeploymentDiff, error)
	// Provenance says where a deployment's artifact came from.
	Provenance(ctx context.Context, id string) (*starling.Provenance, error)
	// Releases lists an app's releases, newest first, with their present states.
	Releases(app string) []*starling.Release
	// Readiness is Releases with what a rollback to each takes.
	Readiness(ctx context.Context, app string) ([]starling.ReleaseStatus, error)
	RegionStatuses() []starling.RegionStatus
	// Ailments lists the apps that are not well in any region though their deployments went well.
	Ailments() []starling.Ailment
	// Warnings lists what an operator should see to.
	Warnings() []starling.Warning
	Region(name string) (*starling.RegionDetail, bool)
	// FollowProgress calls tell, one call at a time, with how deployments under way stand:
	// first all, then those that changed, twice a second each at most, and those that have
	// just ended. It returns when ctx ends.
	FollowProgress(ctx context.Context, tell func([]starling.DeploymentProgress))
}

// Operator manages Raft membership and snapshots.
type Operator interface {
	RaftPeers() ([]starling.RaftPeer, error)
	Health() (starling.RaftHealth, error)
	StaleHealth(ctx context.Context) (starling.RaftHealth, error) // as this server finds it, without a leader
	RemovePeer(ctx context.Context, actor, name string) error
	TransferLeadership(ctx context.Context, actor, to string) error // "": to any other
	JoinServers(ctx context.Context, addrs []string) (int, error)   // gossip addresses
	ForceLeave(ctx context.Context, name string) error
	// LeaveServer takes this server out of its region for good and stops its process.
	LeaveServer(ctx context.Context, actor string) error
	// SaveSnapshot returns what writes the region's state.
	SaveSnapshot(ctx context.Context) (write func(io.Writer) error, err error)
	// RestoreSnapshot puts a saved state in place of the region's. ErrCorrupt: it is cut off
	// or changed; ErrConflict: it is another region's; then nothing has changed.
	RestoreSnapshot(ctx context.Context, actor string, r io.Reader) (*starling.SnapshotInfo, error)
	// PreviewRestore returns what RestoreSnapshot would, and changes nothing.
	PreviewRestore(ctx context.Context, actor string, r io.Reader) (*starling.SnapshotInfo, error)
}

// Router finds the server that must serve a request.
type Router interface {
	// Route returns nil when this server is the place, or a transport that reaches
	// the place: the leader of the home of app, of deployment, or, with both empty,
	// of this region. The transport sends a request once. Route waits until ctx ends for
	// a leader, two seconds for a name that this region's mirrors lack, then fails with
	// ErrUnavailable or ErrNotFound.
	Route(ctx context.Context, app, deployment string) (http.RoundTripper, error)
	// RouteTo is Route for the leader of a region.
	RouteTo(ctx context.Context, region string) (http.RoundTripper, error)
}

// Artifacts gives access to artifacts in the region's caches.
type Artifacts interface {
	Artifact(d starling.Digest) (*starling.Artifact, bool)
	Artifacts() []*starling.Artifact // newest first
	// Attestations returns the verified statements of the builds that gave an artifact, newest first.
	Attestations(ctx context.Context, d starling.Digest) ([]*starling.Attestation, error)
	// MissingChunks returns those of the digests that the caches lack.
	MissingChunks(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	// PutEncodedChunk is PutChunk for a compressed chunk or a patch; ErrNotFound if a base is missing.
	PutEncodedChunk(ctx context.Context, c starling.Chunk, p blobcache.Patch) error
	// PutChunk stores a chunk; ErrCorrupt if the data does not match.
	PutChunk(ctx context.Context, d starling.Digest, data []byte) error
	// RegisterArtifact checks that the caches hold every chunk, signs and records it. uploader is a privacy.Caller.
	RegisterArtifact(ctx context.Context, actor, uploader, app string, manifest []byte) (*starling.Artifact, error)
	Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error) // the signed payload
	Chunk(ctx context.Context, d starling.Digest) ([]byte, error)
	// DeleteArtifact refuses what machines need, and without force what a rollback could return to.
	DeleteArtifact(ctx context.Context, actor string, d starling.Digest, force bool) error
}

// Sinks manages the receivers of notifications.
type Sinks interface {
	Sinks() []starling.SinkStatus // by name
	CreateSink(ctx context.Context, actor string, n starling.NewSink) (*starling.IssuedSink, error)
	DeleteSink(ctx context.Context, actor, name string) error
	TrySink(ctx context.Context, name string) (*starling.SinkTrial, error)
	RotateSink(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error)
}

// AppIO reaches apps on their machines.
type AppIO interface {
	// AppOutput finds the machines of an app. What it returns calls tell, one call at a time, with what they print, and now
	// and then with nothing.
	AppOutput(ctx context.Context, q starling.OutputQuery) (read func(tell func(starling.Output) error) error, err error)
	// RunBeside has a command run once. What it returns calls tell likewise, until the command has ended; it ends with ctx.
	RunBeside(ctx context.Context, actor, app string, ask starling.RunRequest, stdin io.Reader) (read func(tell func(starling.RunEvent) error) error, err error)
	// WrittenFiles asks a sample of machines which files the release has written beside its code.
	WrittenFiles(ctx context.Context, app, before string) ([]starling.WrittenFiles, error)
	// Clean has an app's machines remove the files that they have set aside. region and machine may be empty.
	Clean(ctx context.Context, app, region, machine string) (*starling.Cleaning, error)
	// MaskedCommand returns a command line as the audit trail may hold it.
	MaskedCommand(ctx context.Context, app string, command []string) string
	// Endpoints tells who serves an app in all regions, or in one, as soon as that is not what index stands for, or
	// after wait.
	Endpoints(ctx context.Context, app, region string, index uint64, wait time.Duration) (starling.EndpointList, error)
	// NoteIngressPoll records that a client has fetched the configuration of an ingress.
	NoteIngressPoll(client string)
	// IngressAddresses returns a function that gives the addresses of a route, in one region or in all.
	IngressAddresses(ctx context.Context, region string) (func(starling.IngressRoute) rpc.Pool, error)
}
