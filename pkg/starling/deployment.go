package starling

import "time"

// Phase is where a deployment stands.
type Phase string

// The phases, in the order in which a deployment passes them.
const (
	PhaseQueued           Phase = "queued"
	PhaseBuilding         Phase = "building"
	PhaseReplicating      Phase = "replicating"
	PhaseStaging          Phase = "staging"
	PhaseAwaitingApproval Phase = "awaiting_approval"
	PhaseRollingOut       Phase = "rolling_out"
	PhaseSucceeded        Phase = "succeeded"
	PhaseFailed           Phase = "failed"
	PhaseCancelled        Phase = "cancelled"
)

// next lists the legal transitions. Failed and cancelled are reachable from every
// non-terminal phase; queued again when a worker was lost, or an automatic rollback or an urgent deployment goes first.
var next = map[Phase][]Phase{
	PhaseQueued:           {PhaseBuilding, PhaseReplicating},
	PhaseBuilding:         {PhaseReplicating, PhaseQueued},
	PhaseReplicating:      {PhaseStaging, PhaseQueued},
	PhaseStaging:          {PhaseAwaitingApproval, PhaseRollingOut, PhaseQueued},
	PhaseAwaitingApproval: {PhaseRollingOut, PhaseQueued},
	PhaseRollingOut:       {PhaseSucceeded},
}

// Terminal reports whether p is an end.
func (p Phase) Terminal() bool {
	return p == PhaseSucceeded || p == PhaseFailed || p == PhaseCancelled
}

// CanBecome reports whether a deployment in p may go to q.
func (p Phase) CanBecome(q Phase) bool {
	if p.Terminal() {
		return false
	}
	if q == PhaseFailed || q == PhaseCancelled {
		return true
	}
	for _, n := range next[p] {
		if n == q {
			return true
		}
	}
	return false
}

// Bounds of a deployment.
const (
	MaxBuildAttempts = 3
	MaxPriority      = 100 // 0 is normal; higher goes first
	MaxReasonBytes   = 2048
)

// Deployment is one attempt to bring an app to one artifact. The home's Raft holds it.
type Deployment struct {
	ID             string     `json:"id"`
	App            string     `json:"app"`
	Home           string     `json:"home"`
	Epoch          uint64     `json:"epoch,omitempty"` // of the home that keeps this record; 0 reads as 1
	SHA            string     `json:"sha,omitempty"`   // of a Ref it is known once the worker has built it
	Ref            string     `json:"ref,omitempty"`   // what was asked for, if that was no commit's id: a tag, a branch, …
	Artifact       Digest     `json:"artifact,omitzero"`
	Image          string     `json:"image,omitempty"`       // the image reference that was submitted; the API adds it to deployments that reuse the artifact
	ImageDigest    Digest     `json:"image_digest,omitzero"` // of the manifest or index that the worker resolved it to
	RollbackOf     string     `json:"rollback_of,omitempty"` // ID of the deployment whose release this one restores
	Order          Order      `json:"order,omitempty"`       // what it does with a release that the app has; empty: it brings one
	Repeats        string     `json:"repeats,omitempty"`     // ID of the deployment that brought that release
	Wipe           bool       `json:"wipe,omitempty"`        // an order to delete the app is one to delete its data, too
	Priority       int        `json:"priority"`
	Actor          string     `json:"actor"` // who submitted it
	IdempotencyKey string     `json:"idempotency_key,omitempty"`
	Spec           App        `json:"spec"` // the app as it was at submission
	Generation     Generation `json:"generation"`

	Phase     Phase     `json:"phase"`
	Reason    string    `json:"reason,omitempty"` // why it failed or was cancelled, for people
	CreatedAt time.Time `json:"created_at"`
	Deadline  time.Time `json:"deadline"`
	EndedAt   time.Time `json:"ended_at,omitzero"`
	PhaseAt   time.Time `json:"phase_at"` // when the current phase began

	// Cause is the code of Reason. Read it with EndCause. AbortedBy is set with CauseAborted.
	Cause     Cause  `json:"cause,omitempty" audit:"-"`
	AbortedBy string `json:"aborted_by,omitempty" audit:"-"`
	// Ending has the fields of a Reason that quotes machines. Read it with Standing.
	Ending Ending `json:"ending,omitzero" audit:"-"`

	Attempt    int    `json:"attempt"` // builds begun
	Worker     string `json:"worker,omitempty"`
	Lease      uint64 `json:"lease,omitempty"` // Raft index that granted the lease; 0: none
	BuildLog   Digest `json:"build_log,omitzero"`
	CacheHit   bool   `json:"cache_hit"`         // the artifact of an earlier build was used again
	Rebuild    bool   `json:"rebuild,omitempty"` // its worker must not reuse an earlier build
	Sandboxed  bool   `json:"sandboxed"`
	RevertedTo Digest `json:"reverted_to,omitzero"` // release that the goal went back to after a failure
	Fence      *Fence `json:"fence,omitempty"`      // once it has failed or was cancelled
	// SupersededBy is the newer deployment of the app for which this one was given up in the queue.
	SupersededBy string `json:"superseded_by,omitempty"`

	// PassedBy is the urgent deployment that goes before this one, or for which it was cancelled.
	PassedBy string `json:"passed_by,omitempty" audit:"-"`

	// BuildOnly is set if the record is a build.
	BuildOnly *BuildOnly `json:"build_only,omitempty"`

	// Rollback is set on rollbacks, except some that an earlier release stored.
	Rollback *RollbackSummary `json:"rollback,omitempty"`

	// Promotion says where its artifact was proven, also if a rollback or an order repeats the release.
	Promotion *Promotion `json:"promotion,omitempty"`

	Approval *Approval  `json:"approval,omitempty"` // who let it roll out
	From     *Origin    `json:"from,omitempty"`     // where the submission came from
	Commits  *CommitLog `json:"commits,omitempty"`  // what its build's commit brought
	// Approvals are those that count towards its spec's Approvers, all of one plan.
	Approvals []Approval `json:"approvals,omitempty"`

	Wave         int       `json:"wave"` // index of the step under way; see Steps
	WaveAt       time.Time `json:"wave_at,omitzero"`
	Paused       bool      `json:"paused"`
	Hold         *Hold     `json:"hold,omitempty"`          // while paused
	IgnoreFreeze *Override `json:"ignore_freeze,omitempty"` // who lets it roll out in spite of freezes
	AllowEmpty   bool      `json:"allow_empty,omitempty"`   // it may take the app away from all machines
	Regions      []Placing `json:"regions"`                 // sorted by name
	// LeavingRegions are excluded by the targets but may still run the app, by name. They get no
	// artifact and run no hook. Their machines stop in waves, and are awaited only while the region answers.
	LeavingRegions []string `json:"leaving_regions,omitempty"`
	// ExcludedRegions are the other regions that the targets exclude, by name. Nothing waits for them.
	ExcludedRegions []string `json:"excluded_regions,omitempty"`
	// SkippedRegions are targeted but not awaited, because they were taken over or unreachable. They catch up when they return.
	SkippedRegions []string `json:"skipped_regions,omitempty"`
	// SkipUnreachable says that its submitter asked not to wait for regions that do not answer.
	SkipUnreachable bool `json:"skip_unreachable,omitempty"`
	// OnlyScales says that it changes only counts, targets of processes or jobs, and therefore runs no hook on a worker.
	OnlyScales bool `json:"only_scales,omitempty" audit:"-"`
	// AtOnce says that a rollback or order overrides the app's max_unavailable and deregister_delay.
	AtOnce bool `json:"at_once,omitempty"`
	// HeldRegions do not follow, because a pre hook that they had missed has not succeeded.
	HeldRegions []string `json:"held_regions,omitempty" audit:"-"`
	// UnreachableRegions were not answering when it ended, or are not now. They get the app's goal when they return.
	UnreachableRegions []string `json:"unreachable_regions,omitempty"`
	// Hooks are those that workers run once, since they are due: before the machines from
	// the first wave on, after them from the end of the last.
	Hooks []HookRun `json:"hooks,omitempty"`
	// SkippedHooks were removed from a rollback's spec, as in "pre" or "deployment.post".
	SkippedHooks []string `json:"skipped_hooks,omitempty"`
	// Logs are the sections of the log that nothing else names, in the order in which they
	// were stored.
	Logs []LogSection `json:"logs,omitempty"`
	// LogTimes says when the text of each ended section arrived, in an internal encoding. Records of releases up to 0.5.0 lack it.
	LogTimes map[string]string `json:"log_times,omitempty" audit:"-" doc:"Internal encoding of the times in the log; read the log with timestamps=true"`
	// ExactWaves says that the leader sizes each wave by the live targets. Otherwise a wave is a share of the hash space.
	ExactWaves bool `json:"exact_waves,omitempty"`
	// PassedWaves omits the last step, promoted steps and those without a healthy machine.
	PassedWaves []PassedWave `json:"passed_waves,omitempty"`
	// Verdicts are those of its strategy's metrics, oldest first; of very many steps, the last.
	Verdicts      []MetricVerdict `json:"verdicts,omitempty"`
	IgnoreMetrics *Waiver         `json:"ignore_metrics,omitempty"`
	// WatchEnd is set when it succeeds with strategy.traffic.watch. See WatchedUntil.
	WatchEnd time.Time `json:"watched_until,omitzero"`
	// RevertedBy is the ID of the automatic rollback that its watch started.
	RevertedBy string `json:"reverted_by,omitempty"`

	Timings  Timings       `json:"timings"`
	AppTime  AppTime       `json:"app_time,omitzero"`
	Times    []RegionTimes `json:"times,omitempty"` // sorted by region
	Machines Counts        `json:"machines"`        // checkpoint; live counts are in the leader's memory
	// Fleet is from the regions' last reports, while the deployment is under way; never recorded.
	Fleet []FleetProgress `json:"fleet,omitempty"`
	Bytes Bytes           `json:"bytes"`
	// WaitsFor says what it is held up by just now, for people. Only the leader of its home
	// knows; never recorded.
	WaitsFor []string `json:"waits_for,omitempty"`
	// Waits are the same as values, followed by a freeze that will hold a later step.
	Waits []Wait `json:"waits,omitempty" audit:"-"`
	// Warnings are about what is probably not meant, as misspelt targets. Only the answer to the submission
	// has them all. Those about a container's volumes and ports are also added when one deployment is read.
	Warnings []string `json:"warnings,omitempty"`
	// RestoredState is set only in the answer to a rollback's submission, and is never recorded.
	RestoredState ReleaseState `json:"restored_state,omitempty" doc:"State that the restored release had when this rollback was submitted; only in the response to that"`

	// Branch is that of a push, or Submission.Branch. Records of releases up to 0.5.0 lack it.
	Branch string `json:"branch,omitempty" audit:"-"`
}

// WatchedUntil returns the end of the period in which a failing release is rolled back, or zero if there is no such period.
// A rollback, a stop or another release ends the watch earlier; DeploymentBrief.WatchedUntil takes that into account.
func (d *Deployment) WatchedUntil() time.Time { return d.WatchEnd }

// GateOpen reports whether enough regions are committed as holding the artifact for machines to begin.
func (d *Deployment) GateOpen() bool {
	placed := 0
	for _, p := range d.Regions {
		if p.Placed {
			placed++
		}
	}
	switch d.Spec.Deploy.Strategy.Gate {
	case GateEach:
		return placed > 0
	case GateQuorum:
		return 2*placed > len(d.Regions)
	}
	return placed == len(d.Regions)
}

// Fence says what ended with a deployment that failed or was cancelled. The log is one
// order: whatever a worker, cache, machine or deposed leader still says in its name comes
// after Index and is refused there.
type Fence struct {
	Index uint64 `json:"index"`           // Raft index of the end
	Lease uint64 `json:"lease,omitempty"` // the worker's token that was in force; 0: none
	// Generation of its goal that was taken back, and the one in force since; zero: it had
	// none, or its goal stays where it was (a failure without auto_revert).
	Generation Generation `json:"generation,omitzero"`
	Goal       Generation `json:"goal,omitzero"`
}

// Hold says where a paused deployment stands still. The log is one order: whatever would
// let more machines activate comes after Index, and is refused there until it is resumed.
type Hold struct {
	Index uint64    `json:"index"` // Raft index of the pause
	By    string    `json:"by,omitempty"`
	At    time.Time `json:"at"`
	// Generation, Revision and Cutoffs are those of its goal; zero: it had none yet.
	Generation Generation        `json:"generation,omitzero"`
	Revision   uint64            `json:"revision,omitempty"`
	Cutoff     Cutoff            `json:"cutoff,omitempty"`
	Ahead      map[string]Cutoff `json:"ahead,omitempty"`
}

// Placing is one region's replication status.
type Placing struct {
	Name        string `json:"name"`
	Placed      bool   `json:"placed"`
	ChunksDone  int    `json:"chunks_done"`
	ChunksTotal int    `json:"chunks_total"`
}

// Timings says how long each stage took, in milliseconds; 0 while it has not ended.
type Timings struct {
	QueuedMS    int64 `json:"queued_ms"`
	BuildMS     int64 `json:"build_ms"`
	ReplicateMS int64 `json:"replicate_ms"`
	StageMS     int64 `json:"stage_ms"`
	RolloutMS   int64 `json:"rollout_ms"`
	TotalMS     int64 `json:"total_ms"`
	// ApprovalMS lies between StageMS and RolloutMS. It is never recorded: see Deployment.Took.
	ApprovalMS int64 `json:"approval_ms,omitempty"`
}

// Bytes says what moved.
type Bytes struct {
	Artifact int64 `json:"artifact"`  // size of the artifact
	New      int64 `json:"new"`       // uploaded by the worker because the cache lacked it
	WAN      int64 `json:"wan"`       // between regions
	CacheOut int64 `json:"cache_out"` // from caches to machines
	Peer     int64 `json:"peer"`      // from machine to machine
	Local    int64 `json:"local"`     // taken from releases that machines already held

	// Peer again, by how near the sending machine was.
	PeerRack   int64 `json:"peer_rack"`   // in the same rack
	PeerZone   int64 `json:"peer_zone"`   // in the same zone, another rack
	PeerRegion int64 `json:"peer_region"` // in the same region, another zone
}

// Add returns the sum of what moved, keeping b's artifact size.
func (b Bytes) Add(o Bytes) Bytes {
	b.New += o.New
	b.WAN += o.WAN
	b.CacheOut += o.CacheOut
	b.Peer += o.Peer
	b.Local += o.Local
	b.PeerRack += o.PeerRack
	b.PeerZone += o.PeerZone
	b.PeerRegion += o.PeerRegion
	return b
}

// Max returns the greater of each count.
func (b Bytes) Max(o Bytes) Bytes {
	return Bytes{
		Artifact: max(b.Artifact, o.Artifact), New: max(b.New, o.New), WAN: max(b.WAN, o.WAN),
		CacheOut: max(b.CacheOut, o.CacheOut), Peer: max(b.Peer, o.Peer), Local: max(b.Local, o.Local),
		PeerRack: max(b.PeerRack, o.PeerRack), PeerZone: max(b.PeerZone, o.PeerZone), PeerRegion: max(b.PeerRegion, o.PeerRegion),
	}
}

// Within reports whether every count is between 0 and most.
func (b Bytes) Within(most int64) bool {
	for _, n := range []int64{b.Artifact, b.New, b.WAN, b.CacheOut, b.Peer, b.Local, b.PeerRack, b.PeerZone, b.PeerRegion} {
		if n < 0 || n > most {
			return false
		}
	}
	return true
}

// From adds n bytes that a machine got from a source of a kind.
func (b Bytes) From(k SourceKind, n int64) Bytes {
	switch k {
	case SourceCache:
		b.CacheOut += n
		return b
	case SourceLocal:
		b.Local += n
		return b
	case SourceRack:
		b.PeerRack += n
	case SourceZone:
		b.PeerZone += n
	default:
		b.PeerRegion += n
	}
	b.Peer += n
	return b
}

// Artifact is the record of a built or pushed artifact.
type Artifact struct {
	Digest    Digest    `json:"digest"`
	App       string    `json:"app,omitempty"` // empty: pushed for any app
	SHA       string    `json:"sha,omitempty"`
	BuildKey  string    `json:"build_key,omitempty"`
	Bytes     int64     `json:"bytes"`
	Files     int       `json:"files"`
	Chunks    int       `json:"chunks"`
	Region    string    `json:"region"` // where it was first stored
	Actor     string    `json:"actor"`
	CreatedAt time.Time `json:"created_at"`
	Sandboxed bool      `json:"sandboxed"`
	Built     *Built    `json:"built,omitempty"` // by the first build that gave it; nil: pushed

	Claims *Claims `json:"claims,omitempty" audit:"-" hidden:"true"` // for servers only
}
