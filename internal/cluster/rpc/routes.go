package rpc

import "github.com/starlingdeploy/starling/pkg/starling"

// maxEnrolBodyBytes bounds the requests of callers without a certificate.
const maxEnrolBodyBytes = 64 << 10

// Routes that every role may call.
var (
	// RouteStatus returns the state of the called server.
	RouteStatus = Route[None, Status]{Pattern: "GET /rpc/v1/status", AnyRegion: true}
	// RouteProbe tests ports at the caller's address.
	RouteProbe = Route[ProbeRequest, ProbeResponse]{Pattern: "POST /rpc/v1/probe"}
	// RouteCertificates reports the caller's certificates.
	RouteCertificates = Route[CertificateReport, CertificateAdvice]{Pattern: "POST /rpc/v1/certificates", Leader: true, MaxBytes: MaxCertificateReportBytes}
	// RouteRenewMember renews the certificate of a cache or worker. The handler refuses other roles.
	RouteRenewMember = Route[RenewRequest, RenewResponse]{Pattern: "POST /rpc/v1/certificates/renew"}
	// RouteUpgrade is polled by servers, caches and workers during self-upgrades. The handler refuses machines.
	RouteUpgrade = Route[UpgradeReport, UpgradeOrder]{Pattern: "POST /rpc/v1/upgrade", Leader: true}
)

// Routes for hosts without a certificate. They are served only on enrolment streams, and need a join token.
var (
	// RouteEnrol issues a machine's first certificate.
	RouteEnrol = Route[EnrolRequest, EnrolResponse]{Pattern: "POST /rpc/v1/enrol", MaxBytes: maxEnrolBodyBytes}
	// RouteCheckHost is RouteProbe for a host that is about to join. It does not use up the token.
	RouteCheckHost = Route[ProbeRequest, ProbeResponse]{Pattern: "POST /rpc/v1/hosts/check", MaxBytes: maxEnrolBodyBytes}
	// RouteJoinHost returns the files for a host's roles. It may be repeated with the same key.
	RouteJoinHost = Route[JoinHostRequest, JoinHostResponse]{Pattern: "POST /rpc/v1/hosts/join", MaxBytes: maxEnrolBodyBytes}
)

// RouteRenewExpired renews the expired certificate of a cache or worker. It is served only on enrolment streams.
var RouteRenewExpired = Route[ExpiredCertificate, RenewResponse]{Pattern: "POST /rpc/v1/certificates/expired", MaxBytes: maxEnrolBodyBytes}

// RouteAuthorities returns the certificates of the called server's authorities to another server of its region.
var RouteAuthorities = Route[None, Authorities]{Pattern: "GET /rpc/v1/authorities", Role: starling.RoleServer}

// Routes for machines.
var (
	// RouteRegister records a machine's address and tags, and returns its cell.
	RouteRegister = Route[RegisterRequest, Ticket]{Pattern: "POST /rpc/v1/machines/register", Role: starling.RoleMachine, Leader: true}
	// RouteRenew renews an enrolled machine's certificate.
	RouteRenew = Route[RenewRequest, RenewResponse]{Pattern: "POST /rpc/v1/machines/renew", Role: starling.RoleMachine}
	// RouteLeave announces that an ephemeral machine is stopping. Without it the machine is removed later.
	RouteLeave = Route[None, None]{Pattern: "POST /rpc/v1/machines/leave", Role: starling.RoleMachine, Leader: true}
	// RouteFeed is a relay's long poll for goals. The query is a FeedCursor and wait.
	RouteFeed = Route[None, FeedResponse]{Pattern: "GET /rpc/v1/feed", Role: starling.RoleMachine}
	// RouteCellReport delivers a cell's merged report.
	RouteCellReport = Route[CellReport, CellReportResponse]{Pattern: "POST /rpc/v1/cells/report", Role: starling.RoleMachine, Leader: true}
	// RouteTurns answers the requests of machines under max_unavailable, in their order. The caller may be their relay.
	RouteTurns = Route[[]TurnRequest, []TurnAnswer]{Pattern: "POST /rpc/v1/turns", Role: starling.RoleMachine, Leader: true}
	// RouteSecrets returns secrets for the caller or a member of its cell, encrypted for the machine that signed the request.
	RouteSecrets = Route[SignedText, SignedText]{Pattern: "POST /rpc/v1/secrets", Role: starling.RoleMachine}
)

// Routes for workers. {id} is a deployment, or a repository query.
var (
	// RouteLease is a long poll for a build job.
	RouteLease = Route[LeaseRequest, LeaseResponse]{Pattern: "POST /rpc/v1/jobs/lease", Role: starling.RoleWorker, Leader: true}
	// RouteHeartbeat renews a build's lease.
	RouteHeartbeat = Route[HeartbeatRequest, None]{Pattern: "POST /rpc/v1/jobs/{id}/heartbeat", Role: starling.RoleWorker, Leader: true}
	// RouteJobLog appends to a build's log.
	RouteJobLog = Route[LogRequest, LogResponse]{Pattern: "POST /rpc/v1/jobs/{id}/log", Role: starling.RoleWorker, Leader: true}
	// RouteComplete reports a successful build.
	RouteComplete = Route[CompleteRequest, None]{Pattern: "POST /rpc/v1/jobs/{id}/complete", Role: starling.RoleWorker, Leader: true}
	// RouteFail reports a failed build.
	RouteFail = Route[FailRequest, None]{Pattern: "POST /rpc/v1/jobs/{id}/fail", Role: starling.RoleWorker, Leader: true}
	// RouteBuildCache reports that an app's build cache has been saved to the region's caches.
	RouteBuildCache = Route[BuildCache, None]{Pattern: "POST /rpc/v1/jobs/{id}/cache", Role: starling.RoleWorker, Leader: true}
	// RouteWorkerDisk reports whether a worker's disk is full, and asks which of its apps were deleted.
	RouteWorkerDisk = Route[WorkerDisk, WorkerDiskResponse]{Pattern: "POST /rpc/v1/workers/disk", Role: starling.RoleWorker, Leader: true}
	// RouteDockerfiles asks whether the region's workers can build its Dockerfile apps.
	RouteDockerfiles = Route[struct{}, DockerfileCheck]{Pattern: "POST /rpc/v1/workers/dockerfiles", Role: starling.RoleWorker, Leader: true}
	// RouteHookLease is a long poll for a hook to run.
	RouteHookLease = Route[HookLeaseRequest, HookLeaseResponse]{Pattern: "POST /rpc/v1/hooks/lease", Role: starling.RoleWorker, Leader: true}
	// RouteLookLease is a long poll for a repository query: servers have neither git nor its credentials. Query: wait, images.
	// The empty body lets the server notice a worker that has gone.
	RouteLookLease = Route[struct{}, *Look]{Pattern: "POST /rpc/v1/looks/lease", Role: starling.RoleWorker, Leader: true}
	// RouteLookEnd returns the result of a repository query.
	RouteLookEnd = Route[LookResult, None]{Pattern: "POST /rpc/v1/looks/{id}/end", Role: starling.RoleWorker, Leader: true}
)

// Routes about a running hook. A worker calls its own region, whose leader forwards the call to the deployment's home.
// The handlers therefore admit only workers of this region and servers of others. {id} is a deployment.
var (
	// RouteHookHeartbeat renews a hook's lease.
	RouteHookHeartbeat = Route[HookCall, None]{Pattern: "POST /rpc/v1/hooks/{id}/heartbeat", AnyRegion: true, Leader: true}
	// RouteHookLog appends to a hook's output.
	RouteHookLog = Route[HookLogRequest, LogResponse]{Pattern: "POST /rpc/v1/hooks/{id}/log", AnyRegion: true, Leader: true}
	// RouteHookEnd reports a hook's result.
	RouteHookEnd = Route[HookEndRequest, None]{Pattern: "POST /rpc/v1/hooks/{id}/end", AnyRegion: true, Leader: true}
)

// Routes for caches.
var (
	// RouteWants is a long poll for the artifacts that caches must hold. Query: index, wait.
	RouteWants = Route[None, WantsResponse]{Pattern: "GET /rpc/v1/wants", Role: starling.RoleCache, Leader: true}
	// RouteCacheReport reports what a cache holds.
	RouteCacheReport = Route[CacheReport, CacheReportResponse]{Pattern: "POST /rpc/v1/cache/report", Role: starling.RoleCache, Leader: true, MaxBytes: MaxListBytes}
	// RouteCacheChanges is RouteCacheReport as a patch.
	RouteCacheChanges = Route[CacheChanges, CacheReportResponse]{Pattern: "POST /rpc/v1/cache/changes", Role: starling.RoleCache, Leader: true, MaxBytes: MaxListBytes}
)

// Routes from a follower to its leader.
var (
	// RouteMember returns a machine as its cell knows it. Query: name, detail.
	RouteMember = Route[None, CellMember]{Pattern: "GET /rpc/v1/member", Role: starling.RoleServer, Leader: true}
	// RouteAdmit admits a machine that is enrolling at the caller.
	RouteAdmit = Route[Admission, Ticket]{Pattern: "POST /rpc/v1/machines/admit", Role: starling.RoleServer, Leader: true}
	// RouteAdmitHost admits a host that is joining at the caller.
	RouteAdmitHost = Route[HostAdmission, None]{Pattern: "POST /rpc/v1/hosts/admit", Role: starling.RoleServer, Leader: true}
	// RouteReset issues an operator token, after a user has proved write access to the caller's disk.
	RouteReset = Route[struct{}, *starling.IssuedToken]{Pattern: "POST /rpc/v1/acl-reset", Role: starling.RoleServer, Leader: true}
)

// Routes for servers of any region.
var (
	// RouteMirror is a long poll for changed records whose home is the called region. Query: index, wait, echo.
	RouteMirror = Route[None, MirrorResponse]{Pattern: "GET /rpc/v1/mirror", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteRegionReports delivers a region's progress to the home of the apps.
	RouteRegionReports = Route[[]starling.RegionReport, None]{Pattern: "POST /rpc/v1/regions/reports", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteIntroduce announces the QUIC addresses of the caller's region.
	RouteIntroduce = Route[[]string, None]{Pattern: "POST /rpc/v1/regions/introduce", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteVote requests a vote for a takeover. Success means that it was granted.
	RouteVote = Route[VoteRequest, None]{Pattern: "POST /rpc/v1/regions/vote", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteHookGrant leases a hook of deployment {id} to a worker of the caller's region. ErrConflict: another worker has it.
	RouteHookGrant = Route[HookGrantRequest, HookLeaseResponse]{Pattern: "POST /rpc/v1/hooks/{id}/grant", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RoutePush deploys a push that a webhook of the caller's region has verified. ErrNotFound: no such app, or no such route.
	RoutePush = Route[PushRequest, PushAnswer]{Pattern: "POST /rpc/v1/pushes", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteSecretValues returns secrets from an app's home.
	RouteSecretValues = Route[SecretVersions, SecretValues]{Pattern: "POST /rpc/v1/secrets/values", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteProof returns the release that may be promoted from an app.
	RouteProof = Route[ProofRequest, Proof]{Pattern: "POST /rpc/v1/proof", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteReadiness returns which of an app's artifacts the region's machines hold.
	RouteReadiness = Route[ReadinessRequest, Readiness]{Pattern: "POST /rpc/v1/readiness", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteSubjects returns those of an app's commits that a worker can find.
	RouteSubjects = Route[SubjectsRequest, []starling.Commit]{Pattern: "POST /rpc/v1/looks/subjects", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteAppCounts returns the machine counts of all apps, by name. Query: app, for only that one.
	RouteAppCounts = Route[None, map[string]AppCount]{Pattern: "GET /rpc/v1/app-counts", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteAppCountChanges is RouteAppCounts without the apps that the caller already has. Query: log, index.
	RouteAppCountChanges = Route[None, AppCountChanges]{Pattern: "GET /rpc/v1/app-counts/changes", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteAppMachines lists the machines that run an app. Query: app, and optionally a machine, which is listed whatever it runs.
	RouteAppMachines = Route[None, AppMachines]{Pattern: "GET /rpc/v1/apps/machines", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteIngressHandover is for the leader's followers.
	RouteIngressHandover = Route[None, IngressHandover]{Pattern: "GET /rpc/v1/ingress/handover", Role: starling.RoleServer, Leader: true}
	// RouteIngress returns the addresses of all apps that have host names.
	RouteIngress = Route[None, IngressPools]{Pattern: "GET /rpc/v1/ingress", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteEndpoints is a long poll for an app's endpoints. Query: app, index, wait.
	RouteEndpoints = Route[None, Endpoints]{Pattern: "GET /rpc/v1/endpoints", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteProgress is a long poll for the progress of deployments. Query: index, wait, term.
	RouteProgress = Route[None, ProgressResponse]{Pattern: "GET /rpc/v1/progress", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteCells returns each cell's progress. Query: deployment.
	RouteCells = Route[None, []starling.CellProgress]{Pattern: "GET /rpc/v1/cells", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteAccount returns how a machine downloaded an artifact. Query: machine, artifact.
	RouteAccount = Route[None, *starling.Account]{Pattern: "GET /rpc/v1/account", Role: starling.RoleServer, AnyRegion: true}
	// RouteReadBlob reads a blob from the region's caches. The caller verifies it.
	RouteReadBlob = Route[BlobRequest, []byte]{Pattern: "POST /rpc/v1/blobs/read", Role: starling.RoleServer, AnyRegion: true}
	// RouteReconcile sends the caller's records of an app to its home, before the caller replaces them with the home's records.
	RouteReconcile = Route[starling.AppRecords, Reconciled]{Pattern: "POST /rpc/v1/mirror/reconcile", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteInventory compares the caller's records with those of the region.
	RouteInventory = Route[starling.Inventory, starling.Differences]{Pattern: "POST /rpc/v1/mirror/inventory", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteAppHome returns the home of an app as the region knows it, once it has finished creating one of that name.
	RouteAppHome = Route[None, string]{Pattern: "GET /rpc/v1/apps/{id}/home", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteSplitImages asks whether the region's nodes read images whose layers are split. A leader of 0.7.0 answers 404.
	RouteSplitImages = Route[SplitImagesRequest, SplitImagesResponse]{Pattern: "POST /rpc/v1/images/split", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteWhereabouts returns the region's level, and what it knows of an app's move.
	RouteWhereabouts = Route[MoveAsk, Whereabouts]{Pattern: "POST /rpc/v1/moves/whereabouts", Role: starling.RoleServer, AnyRegion: true, Leader: true}
)

// Routes from which an app's new home copies its data. The handlers refuse all other regions.
var (
	// RouteMovedHistory returns the next page of deployments, newest first. An empty page is the end.
	RouteMovedHistory = Route[MoveAsk, []*starling.Deployment]{Pattern: "POST /rpc/v1/moves/history", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteMovedLog returns a section of a log.
	RouteMovedLog = Route[MoveAsk, []byte]{Pattern: "POST /rpc/v1/moves/log", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteMovedSecret returns one value of a secret.
	RouteMovedSecret = Route[MoveAsk, []byte]{Pattern: "POST /rpc/v1/moves/secret", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteMovedHooks returns the webhooks that name the app.
	RouteMovedHooks = Route[MoveAsk, []OpenWebhook]{Pattern: "POST /rpc/v1/moves/webhooks", Role: starling.RoleServer, AnyRegion: true, Leader: true}
)
