package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// HeaderPeer carries the JSON of the caller's starling.Identity when a server passes a request on.
const HeaderPeer = "X-Starling-Peer"

// Bounds.
const (
	MaxBodyBytes    = 32 << 20
	MaxListBytes    = 256 << 20 // of a message that lists all goals or artifacts of a region
	MaxLogPostBytes = 256 << 10
	MaxWait         = 30 * time.Second
	MaxReports      = 1024 // machine or region reports in one post
	MaxDrafts       = 256  // of a region's builds under way; further ones wait for their manifest
)

// Problem is the body of an error answer.
type Problem struct {
	Status int    `json:"status"`
	Kind   string `json:"kind"` // not_found, conflict, fenced, not_leader, unavailable, forbidden, clock, invalid
	Field  string `json:"field,omitempty"`
	Detail string `json:"detail"`
	// RetryAfterMS is when a bound that was reached may leave room again; 0: no such thing.
	RetryAfterMS int64 `json:"retry_after_ms,omitempty"`
}

// Status is a server's word on itself.
type Status struct {
	Name         string `json:"name"`
	Region       string `json:"region"`
	Bootstrapped bool   `json:"bootstrapped"` // has a Raft configuration
	Leader       string `json:"leader"`       // QUIC address; empty: none known
	IsLeader     bool   `json:"is_leader"`
	Index        uint64 `json:"index"`
	// For the leader of the same region, which judges its servers' health.
	LastContactMS int64  `json:"last_contact_ms,omitempty"` // since the leader was heard; -1: never
	LastTerm      uint64 `json:"last_term,omitempty"`       // of the last entry in the log
	LastIndex     uint64 `json:"last_index,omitempty"`
	// Recoveries is raftfsm.View.Recoveries of the server.
	Recoveries int `json:"recoveries,omitempty"`
	// CallerServers and CallerIndex are the addresses and the last log index that the server knows of the caller's region.
	CallerServers []string `json:"caller_servers,omitempty"`
	CallerIndex   uint64   `json:"caller_index,omitempty"`
	// RegionRemoval is the last removal of a region with the name of the caller's.
	RegionRemoval RegionRemoval `json:"region_removal,omitzero"`
	// Removed are the IDs of servers that an operator has removed; for the servers of the same region.
	Removed []string `json:"removed,omitempty"`
	// RemovedMembers is when each name was last removed from the region.
	RemovedMembers map[string]time.Time `json:"removed_members,omitempty"`
}

// LeaseRequest asks for a job. The worker's name is that of its certificate.
type LeaseRequest struct {
	Slot    int      `json:"slot"`
	Holding []string `json:"holding,omitempty"` // deployments that this worker is building
	WaitMS  int64    `json:"wait_ms"`           // at most MaxWait
	// Unsandboxed is why builds of this worker run without a sandbox; empty: they have one.
	Unsandboxed string `json:"unsandboxed,omitempty"`
	// Caches are those of apps that the worker has built, MaxBuildCaches at most: a new leader knows of none.
	Caches []BuildCache `json:"caches,omitempty"`

	Dockerfiles DockerfileSupport `json:"dockerfiles,omitzero"`

	// These are always true. Only a leader of 0.7.0 reads them.
	Refs         bool `json:"refs,omitempty"`
	Images       bool `json:"images,omitempty"`
	Acknowledges bool `json:"acknowledges,omitempty"`
	ChecksInputs bool `json:"checks_inputs,omitempty"`
}

// LeaseResponse holds a job, or none after the wait.
type LeaseResponse struct {
	Job *Job `json:"job,omitempty"`
}

// Job is one build to do.
type Job struct {
	Deployment string       `json:"deployment"`
	App        starling.App `json:"app"`
	SHA        string       `json:"sha"`
	Ref        string       `json:"ref,omitempty"`   // without a SHA: what the worker resolves to a commit
	Image      string       `json:"image,omitempty"` // without either: what the worker imports
	BuildKey   string       `json:"build_key"`
	Since      string       `json:"since,omitempty"` // commit of the release that runs, to list what is new
	// Told are commits that the app was given before SHA, which a push has brought. If the app's
	// branch has one of them after SHA, the push was told late: see FailRequest.Newer.
	Told []string `json:"told,omitempty"`
	// Running is the release that runs: a build that gives the same files gives the same artifact.
	Running  starling.Digest `json:"running,omitzero"`
	Secrets  SecretValues    `json:"secrets,omitempty"` // that the build names
	Built    []EarlierBuild  `json:"built,omitempty"`   // that may be reused, newest first
	Cache    BuildCache      `json:"cache,omitzero"`    // the app's newest that can be restored
	Attempt  int             `json:"attempt"`
	Lease    uint64          `json:"lease"`
	Deadline time.Time       `json:"deadline"`
	Now      time.Time       `json:"now,omitzero"` // by the same clock as Deadline

	Pushed    bool              `json:"pushed,omitempty"` // by a webhook
	Pin       *Pin              `json:"pin,omitempty"`
	Artifacts []EarlierArtifact `json:"artifacts,omitempty"` // the app's latest, whose file times are taken

	BuildOnly bool `json:"build_only,omitempty"` // it may run beside a deployment of its app
	Rebuild   bool `json:"rebuild,omitempty"`    // a Dockerfile's cached layers are not used

	ImageForm    ImageForm       `json:"image_form,omitzero"`
	RunningImage starling.Digest `json:"running_image,omitzero"` // from which Running was imported
}

// Pin says that an app may not be following its branch, as after a rollback or a stop. A push is then deployed only if it
// changes a file in source.paths, or has the same files as Chosen.
type Pin struct {
	Pushed string   `json:"pushed,omitempty"` // commit of the previous push
	Manual []string `json:"manual,omitempty"` // commits deployed by hand since, which may be on the branch
	Chosen string   `json:"chosen,omitempty"` // the commit that runs, if somebody deployed it
}

// EarlierArtifact is an artifact that an app has deployed, with any settings.
type EarlierArtifact struct {
	Digest    starling.Digest `json:"digest"`
	SHA       string          `json:"sha,omitempty"`
	Bytes     int64           `json:"bytes"`
	CreatedAt time.Time       `json:"created_at"`
}

// EarlierBuild is what a commit gave with the same build settings.
type EarlierBuild struct {
	SHA      string          `json:"sha"`
	Artifact starling.Digest `json:"artifact"`
}

// HeartbeatRequest renews a lease; to be sent every HeartbeatEvery, and when the draft has grown.
type HeartbeatRequest struct {
	Lease    uint64 `json:"lease"`
	Draft    Draft  `json:"draft,omitzero"`
	UploadMS int64  `json:"upload_ms,omitempty"` // since the first chunk reached the caches; 0: none has
}

// Draft names the list of chunks that a build under way has uploaded so far: see
// artifact.DraftPage. It is told from leader to leader, and never goes through Raft.
type Draft struct {
	Head  starling.Digest `json:"head"`  // of the newest page, which the caches of the build's region hold
	Pages int             `json:"pages"` // its number
}

// BuildDraft is the draft of one build.
type BuildDraft struct {
	Deployment string `json:"deployment"`
	Lease      uint64 `json:"lease"` // of the build
	Draft
}

// Lease timing. A job whose worker was silent for LeaseTTL is queued again; a new
// leader grants every lease a fresh TTL.
const (
	HeartbeatEvery  = 2 * time.Second
	HeartbeatWithin = 2 * time.Second // one try; several fit into LeaseTTL when servers die
	LeaseTTL        = 10 * time.Second
	// AcknowledgeWithin is the time for the first heartbeat of a build or hook, if its worker has promised one.
	AcknowledgeWithin = 3 * time.Second
)

// LogRequest appends to a job's log. The leader keeps the log in memory until the
// job ends; after an election it asks for the part it lacks by its Next.
type LogRequest struct {
	Lease  uint64 `json:"lease"`
	Offset int64  `json:"offset"`
	Data   []byte `json:"data"` // MaxLogPostBytes at most
}

// LogResponse says from where to go on; it may be less than was sent.
type LogResponse struct {
	Next int64 `json:"next"`
}

// CompleteRequest ends a job well.
type CompleteRequest struct {
	Lease     uint64              `json:"lease"`
	CommandMS int64               `json:"command_ms,omitempty"` // that the build command ran
	Artifact  starling.Artifact   `json:"artifact"`
	NewBytes  int64               `json:"new_bytes"`
	UploadMS  int64               `json:"upload_ms,omitempty"` // since the first chunk reached the caches
	Log       starling.Digest     `json:"log,omitzero"`
	Sandboxed bool                `json:"sandboxed"`
	Commits   *starling.CommitLog `json:"commits,omitempty"` // since the job's Since

	Attestation string          `json:"attestation,omitempty"` // the signed statement of the build
	ImageDigest starling.Digest `json:"image_digest,omitzero"` // what Job.Image was resolved to
	Reused      bool            `json:"reused,omitempty"`      // Artifact is one of Job.Built
}

// FailRequest ends a job badly.
type FailRequest struct {
	Lease     uint64          `json:"lease"`
	Reason    string          `json:"reason"`
	Log       starling.Digest `json:"log,omitzero"`
	Sandboxed bool            `json:"sandboxed"`
	Newer     string          `json:"newer,omitempty"` // of Job.Told, on the branch after the job's commit: nothing is wrong but the order
	// Retry is set if the worker may be the cause.
	Retry *WorkerFault `json:"retry,omitempty"`
	// Unrelated is set if Job.Pin keeps the push from being deployed.
	Unrelated bool `json:"unrelated,omitempty"`
}

// Goals are the region's goals in force.
type Goals struct {
	Index uint64           `json:"index"`
	Goals []*starling.Goal `json:"goals"`
	// Draining are the machines that are to run nothing, as in Feed.
	Draining []string `json:"draining,omitempty"`
	Evicted  []string `json:"evicted,omitempty"`  // as in Feed
	Cordoned []string `json:"cordoned,omitempty"` // as in Feed

	// Log must complete a goal before it is run. See FeedLog.Outline.
	Log FeedLog `json:"-"`
}

// Source is a region from which an artifact can be had.
type Source struct {
	Region string          `json:"region"`
	Caches []starling.Node `json:"caches"`
	// Origin marks the region that built or received the artifact.
	Origin bool `json:"origin,omitempty"`
	// Fetching marks a region that is still fetching the artifact and may lack any chunk.
	Fetching bool `json:"fetching,omitempty"`
}

// Want is one artifact that the region's caches are to hold.
type Want struct {
	Artifact starling.Digest `json:"artifact"`
	Sources  []Source        `json:"sources"` // other regions: those that hold it, nearest first, then those that fetch it
	Priority int             `json:"priority"`
	// Deadline of the deployment that the priority is of: of equal priorities the nearer goes
	// first. Zero: none, the latest of all.
	Deadline time.Time `json:"deadline,omitzero"`
	// Base is the release that this one follows, if there is one: what differs little
	// from its chunks crosses between regions as patches.
	Base  starling.Digest `json:"base,omitzero"`
	Build string          `json:"build,omitempty"` // deployment whose draft became this artifact
	// Deployment is one under way that needs it, for traces.
	Deployment string `json:"deployment,omitempty"`
}

// WantDraft is a build under way elsewhere whose chunks may be fetched ahead of their
// manifest. They are not pinned, and nothing is reported as held by them.
type WantDraft struct {
	Deployment string `json:"deployment"`
	Draft
	Source   Source   `json:"source"`            // the build's region
	Sources  []Source `json:"sources,omitempty"` // Source, then the other regions that fetch the draft
	Priority int      `json:"priority"`
}

// Wants are all artifacts that the caches must hold and never evict.
type Wants struct {
	Index    uint64      `json:"index"`
	Replicas int         `json:"replicas"` // caches that hold each chunk
	Wants    []Want      `json:"wants"`
	Drafts   []WantDraft `json:"drafts,omitempty"`
	Reign    string      `json:"reign,omitempty"` // another: a new leader, which is to be told all

	Revoked []string `json:"revoked,omitzero"` // machines that are to be refused; nil: the leader does not say
	// Excluded are the dead, broken and late caches, for which the others do not wait.
	Excluded []string `json:"excluded,omitempty"`
}

// CacheReport is a cache's word on what it was asked to hold.
type CacheReport struct {
	Name      string      `json:"name"`
	Holds     []CacheHold `json:"holds"`
	Drafts    []DraftHold `json:"drafts,omitempty"`
	UsedBytes int64       `json:"used_bytes"`
	MaxBytes  int64       `json:"max_bytes"`
	Short     *Shortage   `json:"short,omitempty"` // nil: it has room, or is of a version that does not tell
	Links     []CacheLink `json:"links,omitempty"`

	Fault starling.NodeFault `json:"fault,omitempty"` // set while it fails its self-test
}

// CacheLink describes what one cache receives from one other region. The rates
// of a region's caches add up, and a region may fetch from several at once.
type CacheLink struct {
	From           string        `json:"from"`             // the source region
	RTT            time.Duration `json:"rtt"`              // 0: not measured yet
	Loss           float64       `json:"loss"`             // fraction of packets, 0 to 1
	BytesPerSecond int64         `json:"bytes_per_second"` // of the current or most recent sustained transfer; 0: not measured yet
	Bytes          int64         `json:"bytes"`            // received since the cache started
	Connections    int           `json:"connections"`
	Active         bool          `json:"active"` // a transfer is in progress
}

// Shortage says that a cache has little room.
type Shortage struct {
	Full bool `json:"full,omitempty"` // too little for a large chunk
	Disk bool `json:"disk,omitempty"` // on its disk; else within its bound
}

// CacheHold is the state of one wanted artifact at one cache.
type CacheHold struct {
	Artifact    starling.Digest `json:"artifact"`
	ChunksDone  int             `json:"chunks_done"`  // of this cache's share
	ChunksTotal int             `json:"chunks_total"` // this cache's share; -1: manifest not yet had
	Complete    bool            `json:"complete"`
	Caches      []string        `json:"caches"` // the membership, sorted, that the share was computed with
	WANBytes    int64           `json:"wan_bytes"`
	OutBytes    int64           `json:"out_bytes"` // chunk bytes sent to machines
	Problem     string          `json:"problem,omitempty"`

	RefillFailed bool `json:"refill_failed,omitempty"` // machines and the object store did not deliver either
	// Substitutes are those of Caches that were left out to compute the share, which makes it larger.
	Substitutes []string `json:"substitutes,omitempty"`
}

// DraftHold is what a cache has fetched ahead for one build.
type DraftHold struct {
	Deployment string `json:"deployment"`
	WANBytes   int64  `json:"wan_bytes"`
}

// MirrorBatch is what changed in the records homed at a region.
type MirrorBatch struct {
	Mirror    starling.Mirror   `json:"mirror"`
	Directory Directory         `json:"directory"`
	Placed    []starling.Digest `json:"placed"`           // artifacts that this region's caches hold
	Drafts    []BuildDraft      `json:"drafts,omitempty"` // of builds under way here
	Standing  *Standing         `json:"standing,omitempty"`
}

// Standing is what a leader says of its region's right to be a home.
type Standing struct {
	Stamp  Stamp            `json:"stamp"`
	Claims []starling.Claim `json:"claims"`
}

// Stamp is a leader's clock when it sent an answer.
type Stamp struct {
	Term string `json:"term"` // of the leader
	MS   int64  `json:"ms"`   // since the term began
}

// Echo goes with a question to another region: the newest stamp had from its leader, and
// the epochs of each line below which the asking region believes no claim (absent: 1).
type Echo struct {
	Stamp   Stamp             `json:"stamp"`
	AfterMS int64             `json:"after_ms"` // the asking region's takeover_after; 0: it never votes
	Floors  map[string]uint64 `json:"floors,omitempty"`
}

// VoteRequest asks a region for its vote about a lost one, which it commits before it
// answers. A refusal is an error.
type VoteRequest struct {
	Lost      string   `json:"lost"`
	Epoch     uint64   `json:"epoch"`
	Candidate string   `json:"candidate"`     // the caller's region
	Regions   []string `json:"regions"`       // all that the candidate knows
	Mirror    uint64   `json:"mirror"`        // how much of Lost's log the candidate has seen
	Dry       bool     `json:"dry,omitempty"` // would it?
}

// Directory says where a region's servers and caches are.
type Directory struct {
	Region  string          `json:"region"`
	Servers []starling.Node `json:"servers"`
	Caches  []starling.Node `json:"caches"`
	// Workers and Machines count those alive.
	Workers  int `json:"workers,omitempty"`
	Machines int `json:"machines,omitempty"`
	// IdleWorkers counts the workers that wait for a build.
	IdleWorkers int `json:"idle_workers,omitempty"`
	// Ailments are apps that are not well on its machines, wherever they are homed; not all if there are many.
	Ailments []starling.Ailment `json:"ailments,omitempty"`
	// Warnings are its own; not all if there are many.
	Warnings []starling.Warning `json:"warnings,omitempty"`
	// OmittedAilments and OmittedWarnings count what those lists leave out.
	OmittedAilments int `json:"omitted_ailments,omitempty"`
	OmittedWarnings int `json:"omitted_warnings,omitempty"`
	// Broken and BrokenSamples are as in starling.RegionStatus.
	Broken        int                   `json:"broken,omitempty"`
	BrokenSamples []starling.BrokenNode `json:"broken_samples,omitempty"`
	// Removed maps the regions that it has removed to their RegionRemoval.Floor.
	Removed map[string]uint64 `json:"removed_floors,omitempty"`
	// Links are what its caches receive from other regions.
	Links []starling.RegionLink `json:"links,omitempty"`
	// BlockingCaches is set if all live caches are broken.
	BlockingCaches []starling.BrokenNode `json:"blocking_caches,omitempty"`
}

// Reconciled is the response of RouteReconcile.
type Reconciled struct {
	Changed bool `json:"changed"` // the home has changed its records
}
