package raftfsm

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// EntryVersion is the version of log entries that this program writes and reads.
const EntryVersion = 1

// Bounds of one log entry; an entry of one command may have MaxCommandBytes.
const (
	MaxEntryCommands = 256
	MaxEntryBytes    = 4 << 20
)

// Entry is the content of one Raft log entry: commands that commit together, each
// of which succeeds or is refused by itself.
type Entry struct {
	Version  int       `json:"v"`
	Commands []Command `json:"commands"`
}

// Command asks for one transition. Time, IDs and randomness are stamped by the proposer.
type Command struct {
	Type  Type            `json:"type"`
	Level int             `json:"level,omitempty"` // that a program must speak to apply it; 0: 1, or what LevelOf says
	At    time.Time       `json:"at"`              // the proposer's clock; never goes backwards in the state
	Actor string          `json:"actor,omitempty"` // who asked
	Data  json.RawMessage `json:"data"`

	By *starling.AuditCaller `json:"by,omitempty"` // not nil: it leaves an entry in the audit trail
}

// Type names a command, noun.verb.
type Type string

// The commands. Each is described at its payload; those of machines and cells are in
// roster.go.
const (
	TypeAppApply         Type = "app.apply"
	TypeSubmit           Type = "deployment.submit"
	TypeStart            Type = "deployment.start"
	TypePlaced           Type = "deployment.placed"
	TypeAdvance          Type = "deployment.advance"
	TypeWave             Type = "deployment.wave"
	TypeCheckpoint       Type = "deployment.checkpoint"
	TypeFinish           Type = "deployment.finish"
	TypeApprove          Type = "deployment.approve"
	TypePause            Type = "deployment.pause"
	TypePromote          Type = "deployment.promote"
	TypeIgnoreFreeze     Type = "deployment.ignore_freeze"
	TypeJobLease         Type = "job.lease"
	TypeJobRequeue       Type = "job.requeue"
	TypeJobComplete      Type = "job.complete"
	TypeJobFail          Type = "job.fail"
	TypeArtifactRegister Type = "artifact.register"
	TypeArtifactPlaced   Type = "artifact.placed"
	TypeRegionUpsert     Type = "region.upsert"
	TypeMirror           Type = "mirror.apply"
	TypeTokenBootstrap   Type = "token.bootstrap"
	TypeTokenCreate      Type = "token.create"
	TypeTokenRevoke      Type = "token.revoke"
	TypeHistoryArchive   Type = "history.archive"
	TypeHistoryDrop      Type = "history.drop"
	TypeVote             Type = "region.vote"
	TypeTakeover         Type = "region.takeover"
	TypeReturned         Type = "region.returned"
	TypeMachineEnrol     Type = "machine.enrol"
	TypeMachineRegister  Type = "machine.register"
	TypeMachineStanding  Type = "machine.standing"
	TypeMachineRemove    Type = "machine.remove"
	TypeCellSplit        Type = "cell.split"
	TypeCellMerge        Type = "cell.merge"
	TypeCellRotate       Type = "cell.rotate"
	TypeJoinTokenCreate  Type = "jointoken.create"
	TypeJoinTokenRevoke  Type = "jointoken.revoke"
	TypeWebhookCreate    Type = "webhook.create"
	TypeWebhookDelete    Type = "webhook.delete"
	TypeWebhookRotate    Type = "webhook.rotate"
	TypeSinkRotate       Type = "sink.rotate"
	TypeSinkCreate       Type = "sink.create"
	TypeSinkDelete       Type = "sink.delete"
	TypeSinkProgress     Type = "sink.progress"
	TypeSecretSet        Type = "app.secret_set"
	TypeSecretDelete     Type = "app.secret_delete"
	TypeReseal           Type = "region.reseal"
)

// NewCommand marshals a payload into a command, with MinLevel or the highest level among the features that it uses.
func NewCommand(t Type, at time.Time, actor string, payload any) (Command, error) {
	b, err := json.Marshal(payload)
	if err != nil {
		return Command{}, fmt.Errorf("command %s: %w", t, err)
	}
	return Command{Type: t, Level: requiredLevel(features, payload), At: at, Actor: actor, Data: b}, nil
}

// AppApply creates or changes an app whose home is this region (empty: this one).
// IfRevision, when not nil, must equal the current revision (0: must not exist). The
// new revision is the Raft index. Refused if another region has an app of that name.
// Result: App, Created.
type AppApply struct {
	App        starling.App `json:"app"`
	IfRevision *uint64      `json:"if_revision,omitempty"`
}

// Submit queues a deployment of exactly one of SHA (the app needs a build), Artifact
// (must be known) and Rollback. If the app has had a submission with the same
// non-empty IdempotencyKey, that deployment is the result and nothing changes, for as
// long as it is kept, be it in the archive.
//
// With Rollback, SHA, Artifact and deploy spec are those of the release RollbackTo (0: the last
// one before what runs; without Stepwise the newest one whose artifact is not the goal's),
// the priority is the highest, and it rolls out in one wave without approval. With Stepwise
// the goal's targets stay. A SHA whose BuildKey has an artifact gets
// that artifact at once (cache hit). Every submission begins queued; one with an
// artifact waits for a Start, one without for a JobLease.
//
// Regions lists every region that takes part, this one is added; the app's deadline is
// added to At. A Ref in place of a SHA, or beside one that may be out of date, is resolved by
// the worker, which may then reuse an earlier build. With Supersede the app's queued deployments of no higher priority end as
// cancelled, in favour of this one. Result: Deployment or Archived, Created.
type Submit struct {
	ID             string          `json:"id"`
	App            string          `json:"app"`
	SHA            string          `json:"sha,omitempty"`
	Ref            string          `json:"ref,omitempty"`
	Artifact       starling.Digest `json:"artifact,omitzero"`
	Image          string          `json:"image,omitempty"` // in place of SHA: a worker imports it
	Rollback       bool            `json:"rollback,omitempty"`
	RollbackTo     uint64          `json:"rollback_to,omitempty"` // generation sequence; 0: the previous release
	Stepwise       bool            `json:"stepwise,omitempty"`    // a rollback by the rules of rollback.go
	Preempt        bool            `json:"preempt,omitempty"`     // a rollback that starts at once; see preempt.go
	StopNow        bool            `json:"stop_now,omitempty"`    // the same for a stop
	Priority       int             `json:"priority,omitempty"`
	IdempotencyKey string          `json:"idempotency_key,omitempty"`
	Regions        []string        `json:"regions"`
	Supersede      bool            `json:"supersede,omitempty"`
	IgnoreFreeze   bool            `json:"ignore_freeze,omitempty"` // by who submits

	// CancelCause is only recorded, in the deployments that this one preempts. It is in the command so that the replay of an
	// entry without it gives the same state as before.
	CancelCause starling.Cause `json:"cancel_cause,omitempty"`

	SkipUnreachable bool `json:"skip_unreachable,omitempty"`
	// IgnoreMetrics is the reason to apply the command IgnoreMetrics in the same log entry.
	IgnoreMetrics string `json:"ignore_metrics,omitempty"`

	From       starling.Origin `json:"from,omitzero"`         // kept, cut to its bounds
	AllowEmpty bool            `json:"allow_empty,omitempty"` // kept
	Order      starling.Order  `json:"order,omitempty"`       // in place of SHA, Artifact and Rollback; see orders.go
	AtOnce     bool            `json:"at_once,omitempty"`     // an order in one wave; see also Deployment.AtOnce
	Force      bool            `json:"force,omitempty"`       // delete the app whatever is under way
	Wipe       bool            `json:"wipe,omitempty"`        // and its data
	ExactWaves bool            `json:"exact_waves,omitempty"` // the leader sizes the waves; false only in stored entries, rollbacks and orders with AtOnce

	// Attestation meets the app's demand for provenance, if the submission comes to artifact Attested.
	Attested    starling.Digest `json:"attested,omitzero"`
	Attestation string          `json:"attestation,omitempty"`

	Carried     *Carried `json:"carried,omitempty"` // with Artifact
	PromoteFrom string   `json:"-"`                 // as it was asked for: the leader makes Artifact and Carried of it

	SkipHooks bool `json:"skip_hooks,omitempty"` // with Rollback
	// CurrentSecrets gives a rollback the newest values of secrets. It takes LevelCurrentSecrets.
	CurrentSecrets bool `json:"current_secrets,omitempty"`

	Rebuild bool `json:"-"` // as requested: the leader sets Ref or NoReuse for it
	// PassQueue makes Supersede pass the queued deployments, which then end only if this one succeeds.
	PassQueue bool `json:"pass_queue,omitempty" audit:"-"`

	// OnlyScales becomes the deployment's, if that still holds when it starts.
	OnlyScales bool `json:"only_scales,omitempty"`

	KeepQueue bool `json:"-"` // the leader leaves Supersede unset
	NoReuse   bool `json:"no_reuse,omitempty"`

	// BuildAgain makes a rollback build its release's commit with these settings, because the artifact is gone.
	BuildAgain *starling.BuildSpec `json:"build_again,omitempty"`
	// Revert makes a preempting rollback automatic; see fallback.go.
	Revert *Revert `json:"revert,omitempty"`

	// BuildOnly makes it a build; see builds.go.
	BuildOnly *starling.BuildOnly `json:"build_only,omitempty"`
	// IfNewest refuses it with ErrNotNewest unless View.NewestDeployment still has this value.
	IfNewest *string `json:"if_newest,omitempty"`

	// Branch is only recorded.
	Branch string `json:"branch,omitempty"`
}

// Start moves a queued deployment that has its artifact to replicating. Refused
// while another deployment of the app is under way or goes first (higher priority,
// then older; see View.Startable). It makes the app's next goal.
type Start struct {
	ID string `json:"id"`
}

// Placed records a region's replication status at the home, until the deployment ends.
type Placed struct {
	ID      string           `json:"id"`
	Placing starling.Placing `json:"placing"`
}

// Advance moves a deployment from one phase to the next and its goal with it:
// staging (once the gate is open) waits for the machines, which fetch from the moment
// that there is a goal, rolling_out lets the first wave activate, succeeded (once the cutoff is everybody) records the release. Refused
// unless From is the current phase, To the one that the strategy puts after it, and
// while paused. Of Bytes, Artifact and New are the state's own and not taken over.
type Advance struct {
	ID      string                 `json:"id"`
	From    starling.Phase         `json:"from"`
	To      starling.Phase         `json:"to"`
	Counts  starling.Counts        `json:"counts"`
	Bytes   starling.Bytes         `json:"bytes"`
	Times   []starling.RegionTimes `json:"times,omitempty"`  // none: as they were
	Windows starling.Windows       `json:"windows,omitzero"` // of the whole roll-out, at its end

	Unreachable []string `json:"unreachable,omitempty"` // regions; recorded only
	// EmptyRegions become those of the release. They are set only for apps that need LevelDefaults5.
	EmptyRegions []string `json:"empty_regions,omitempty"`
	// Trial records the state of the release. It is in the command so that the replay of an entry without it gives the same state as before.
	Trial bool `json:"trial,omitempty" audit:"-"`
}

// Wave begins the given step, which must be the one after the current. The current one
// again is the last rise where no region of the steps to come takes part any more.
type Wave struct {
	ID      string           `json:"id"`
	Wave    int              `json:"wave"`              // the step's index
	Windows starling.Windows `json:"windows,omitzero"`  // of the steps before; zero: as they were
	Healthy int              `json:"healthy,omitempty"` // machines of the step that ends
}

// Promote ends the step under way, From, without waiting for its machines or its bake: the
// next begins, or with All the last, of all regions. Refused unless rolling out, while
// paused, and if another step than From is under way: the same twice does not skip two.
type Promote struct {
	ID   string `json:"id"`
	From int    `json:"from"` // the step's index
	All  bool   `json:"all,omitempty"`
}

// IgnoreFreeze records that freezes no longer hold a deployment, and who says so. Leaders
// read it, no transition does.
type IgnoreFreeze struct {
	ID string `json:"id"`
}

// Checkpoint keeps live counts for readers of history. Never moves a phase.
type Checkpoint struct {
	ID     string                 `json:"id"`
	Counts starling.Counts        `json:"counts"`
	Bytes  starling.Bytes         `json:"bytes"`
	Times  []starling.RegionTimes `json:"times,omitempty"` // none: as they were
}

// Finish ends a deployment as failed or cancelled. If its goal is in force and an
// earlier release exists (and, for failed, the strategy's auto_revert or the
// goal has not been activated), the app's goal goes back to that release under a new
// generation, in full at once; the goal's Deployment is then that of the release.
// Where no release exists the new goal has no artifact: nothing is to run, and
// machines stop and remove what they have. A goal that is not taken back stays
// frozen at its cutoff. The lease is gone; the record's Fence says what ended.
type Finish struct {
	ID     string                 `json:"id"`
	Phase  starling.Phase         `json:"phase"`
	Reason string                 `json:"reason"`
	Counts starling.Counts        `json:"counts"`
	Bytes  starling.Bytes         `json:"bytes"`
	Times  []starling.RegionTimes `json:"times,omitempty"` // none: as they were

	Unreachable []string `json:"unreachable,omitempty"` // regions; recorded only

	// Cause, Ending and AbortedBy are only recorded. Reason says the same.
	Ending    starling.Ending `json:"ending,omitzero" audit:"-"`
	Cause     starling.Cause  `json:"cause,omitempty"`
	AbortedBy string          `json:"aborted_by,omitempty"`
}

// Approve moves awaiting_approval to rolling_out. Plan, when not zero, is the hash of the
// plan that was shown: then the leader has compared it by what Revision and Previous say of
// the state, and if either is another by now it is refused with a *starling.StaleError.
type Approve struct {
	ID       string              `json:"id"`
	Plan     starling.Digest     `json:"plan,omitzero"`
	Revision uint64              `json:"revision,omitempty"` // of the app
	Previous starling.Generation `json:"previous,omitzero"`  // of its newest release
	// Emergency is why it shall not wait for approvers; without one it moves with the last of them.
	Emergency string `json:"emergency,omitempty"`
}

// Pause stops advances, waves, promotion and approval but not the deadline or a build under
// way; a paused queued deployment neither starts nor holds up others. The record's Hold says
// where it stands still: no later command raises a cutoff. Paused false resumes.
type Pause struct {
	ID     string `json:"id"`
	Paused bool   `json:"paused"`
}

// JobLease grants the worker the next job: highest priority, then oldest, whose app
// has no other deployment under way. The lease token is the Raft index. A worker
// that already holds a job it does not list in Holding has lost it: such a job is
// queued again first (or fails, like any lost job). The same question twice in one
// entry gets the same answer, so that a token is never given twice.
//
// Deployment is the one that the leader has picked; if it may not be leased now, or is
// empty, the worker gets the first. Result: Deployment, or none.
type JobLease struct {
	Worker     string   `json:"worker"` // worker name / slot
	Holding    []string `json:"holding,omitempty"`
	Deployment string   `json:"deployment,omitempty"`
	NoRefs     bool     `json:"no_refs,omitempty"` // only in stored entries: the worker builds commits only
	Images     bool     `json:"images,omitempty"`  // false only in stored entries: the worker gets no app with image settings
}

// JobRequeue takes a lost worker's job back; after MaxBuildAttempts it fails. Result: Deployment.
type JobRequeue struct {
	ID     string `json:"id"`
	Lease  uint64 `json:"lease"`
	Reason string `json:"reason"`
}

// JobComplete registers the built artifact and moves the deployment to replicating.
// Again with the same lease and artifact it changes nothing and is no error; with any
// other lease it is ErrFenced. The artifact's app, SHA and build key are the
// deployment's. SHA is the commit if that is another than the deployment's: of its Ref, or
// of the annotated tag whose id was given. Result: Deployment, Artifact.
type JobComplete struct {
	ID        string              `json:"id"`
	Lease     uint64              `json:"lease"`
	SHA       string              `json:"sha,omitempty"`
	Artifact  starling.Artifact   `json:"artifact"`
	NewBytes  int64               `json:"new_bytes"`
	UploadMS  int64               `json:"upload_ms,omitempty"`  // since the first chunk was uploaded
	CommandMS int64               `json:"command_ms,omitempty"` // that the build command ran
	Log       starling.Digest     `json:"log,omitzero"`
	Sandboxed bool                `json:"sandboxed"`
	Commits   *starling.CommitLog `json:"commits,omitempty"` // kept, cut to its bounds

	Attestation string          `json:"attestation,omitempty"` // where the app demands provenance
	ImageDigest starling.Digest `json:"image_digest,omitzero"` // of an import
	Reused      bool            `json:"reused,omitempty"`      // the worker found an earlier build
	LogTimes    string          `json:"log_times,omitempty"`   // see recordLogTimes
}

// JobFail ends the deployment as failed.
type JobFail struct {
	ID        string          `json:"id"`
	Lease     uint64          `json:"lease"`
	Reason    string          `json:"reason"`
	Log       starling.Digest `json:"log,omitzero"`
	LogTimes  string          `json:"log_times,omitempty"` // see recordLogTimes
	Sandboxed bool            `json:"sandboxed"`
}

// ArtifactRegister records a pushed artifact that this region's caches hold. The first
// record of a digest is kept. Result: Artifact, Created.
type ArtifactRegister struct {
	Artifact starling.Artifact `json:"artifact"`
}

// ArtifactPlaced records that this region's caches hold all of an artifact (or, with
// Lost, no longer do).
type ArtifactPlaced struct {
	Artifact starling.Digest `json:"artifact"`
	Lost     bool            `json:"lost,omitempty"`
}

// Region is what a region knows of a region, itself included.
type Region struct {
	Name    string   `json:"name"`
	Servers []string `json:"servers,omitempty"` // QUIC addresses
	// Nodes are this region's own servers and caches, sorted by name, as machines are told
	// of them. No transition reads them.
	Nodes []starling.Node `json:"nodes,omitempty"`
	// Defaults, in this region's own record, are recorded with every app that has none.
	Defaults starling.Defaults `json:"defaults,omitempty"`
	// GossipKeyID, in this region's own record, tells a restore which key it needs.
	GossipKeyID string `json:"gossip_key_id,omitempty"`
	// Removed is set by TypeRegionRemove.
	Removed bool `json:"removed,omitempty"`
}

// RegionUpsert records a region.
type RegionUpsert struct {
	Region Region `json:"region"`
	// Introduced says that the region itself has called, which undoes its removal.
	Introduced bool `json:"introduced,omitempty"`
}

// Mirror applies a batch of records from their home region. Goals obey
// generations: an older one is passed over, silently, each by itself, and so is what
// is not the home's or would replace another home's record. A batch whose Index is
// not newer than the last from that home is refused.
type Mirror struct {
	Batch starling.Mirror `json:"batch"`
}

// TokenBootstrap makes the first operator token; refused when there is or was one.
type TokenBootstrap struct {
	Token starling.Token `json:"token"`
}

// TokenCreate adds a token.
type TokenCreate struct {
	Token starling.Token `json:"token"`
}

// TokenRevoke revokes a token by ID.
type TokenRevoke struct {
	ID string `json:"id"`
}

// Vote records for whom this region votes as the next home of Lost's apps: one candidate
// at most in each epoch, never another, and epochs only grow. The same again changes
// nothing. Refused when this region knows other regions than the candidate, so that a
// majority is the same for all, and when it has seen more of Lost's log than the
// candidate, as Raft refuses a candidate whose log is behind (Ongaro, section 5.4.1).
// Result: Ballot.
type Vote struct {
	Lost      string   `json:"lost"`
	Epoch     uint64   `json:"epoch"`
	Candidate string   `json:"candidate"`
	Regions   []string `json:"regions"` // all that the candidate knows, itself and Lost included
	Mirror    uint64   `json:"mirror"`  // how much of Lost's log the candidate has seen
}

// Takeover makes this region the home of the apps of From, as far as it has copies of
// them, under a new epoch. It moves about MaxTakeoverRecords, an app with its goal and
// releases at once; it is proposed again, with the same epoch, until the result's Stage
// is no longer "begun". Goals are issued again under the new epoch, so that they
// supersede; deployments that have not ended go on in the phase that they were in, but
// for builds, which are queued again. Those that have ended stay From's history.
// Votes are a strict majority of the known regions, this one's committed vote among them;
// none: an operator ordered it. Only with votes may From be this region itself.
// Result: Takeover.
type Takeover struct {
	From  string   `json:"from"`
	Epoch uint64   `json:"epoch"`
	Votes []string `json:"votes,omitempty"`
}

// Returned records that a region whose apps this one took over has caught up.
// Result: Takeover.
type Returned struct {
	Region string `json:"region"`
}

// Ballot is this region's last vote about a region.
type Ballot struct {
	Lost      string    `json:"lost"`
	Epoch     uint64    `json:"epoch"`
	Candidate string    `json:"candidate"`
	At        time.Time `json:"at"`
}

// Result is the answer to one command. Err is nil or wraps a sentinel of package starling.
type Result struct {
	Index      uint64
	Err        error
	App        *starling.App
	Deployment *starling.Deployment
	Archived   *Listed // of a Submit, in place of Deployment, if that is in the archive
	Artifact   *starling.Artifact
	Token      *starling.Token
	Takeover   *starling.Takeover
	Ballot     *Ballot
	Machine    *starling.Machine
	Cell       *starling.Cell
	JoinToken  *starling.JoinToken
	Webhook    *starling.Webhook
	Sink       *starling.Sink
	Secret     *starling.Secret
	JobRun     *starling.JobRun
	Created    bool
}
