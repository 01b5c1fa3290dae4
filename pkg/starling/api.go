package starling

import "time"

// Submission is what an engineer sends to POST /v1/deployments: an app and
// a commit, an image or an artifact.
type Submission struct {
	App      string `json:"app"`
	SHA      string `json:"sha,omitempty"`
	Ref      string `json:"ref,omitempty"` // a tag, a branch or a short id in place of SHA: the worker resolves it, the record has both
	Artifact Digest `json:"artifact,omitzero"`
	Image    string `json:"image,omitempty"` // a reference in the repository of source.image, which a worker imports
	Priority int    `json:"priority,omitempty"`
	// PromoteFrom is another environment of the app's family, whose proven release is deployed. SHA and Artifact are then
	// conditions: it must be that one.
	PromoteFrom string `json:"promote_from,omitempty"`
	// IgnoreFreeze lets it roll out in spite of freezes; the record says by whom.
	IgnoreFreeze bool `json:"ignore_freeze,omitempty"`
	// IgnoreMetrics is the reason to deploy without canary and traffic analysis. It requires the permission to approve.
	IgnoreMetrics string `json:"ignore_metrics,omitempty"`
	// AllowEmpty lets a change of targets take the app away from all machines that run it.
	AllowEmpty bool `json:"allow_empty,omitempty"`
	// Rebuild builds the commit even if an earlier build's artifact could be reused.
	Rebuild bool `json:"rebuild,omitempty"`
	// SkipUnreachable deploys without the regions that do not answer. They catch up when they return.
	SkipUnreachable bool `json:"skip_unreachable,omitempty"`
	// Branch is the branch or tag from which SHA was chosen. It is recorded for display, and not verified.
	Branch string `json:"branch,omitempty"`
	// ForwardOnly refuses a commit that is an ancestor of one which the app runs or is about to run.
	ForwardOnly bool `json:"forward_only,omitempty"`
	// IdempotencyKey makes a retry safe; MaxIdempotencyKeyBytes at most. HTTP carries it in a header.
	IdempotencyKey string `json:"-"`
	From           Origin `json:"-"` // as the server that was called saw it
}

// MaxIdempotencyKeyBytes bounds the key that makes a retry safe.
const MaxIdempotencyKeyBytes = 128

// CheckIdempotencyKey refuses a key that is too long. An empty one is none.
func CheckIdempotencyKey(field, key string) error {
	if len(key) > MaxIdempotencyKeyBytes {
		return Invalidf(field, "%d bytes exceed the limit of %d", len(key), MaxIdempotencyKeyBytes)
	}
	return nil
}

// CheckPriority refuses a priority out of bounds.
func CheckPriority(p int) error {
	if p < 0 || p > MaxPriority {
		return Invalidf("priority", "%d is not between 0 and %d", p, MaxPriority)
	}
	return nil
}

// Validate checks the form: whether there is such an app, commit or artifact is for its home to say.
func (s *Submission) Validate() error {
	if err := CheckName("app", s.App); err != nil {
		return err
	}
	switch {
	case s.Image != "" && (s.SHA != "" || s.Ref != "" || !s.Artifact.IsZero() || s.PromoteFrom != "" || s.Rebuild):
		return Invalidf("image", "cannot be combined with a commit, a ref, an artifact, a promotion or rebuild")
	case s.Image != "":
		if _, err := ParseImageRef("image", s.Image); err != nil {
			return err
		}
	case s.Rebuild && (s.PromoteFrom != "" || !s.Artifact.IsZero()):
		return Invalidf("rebuild", "needs a commit or a ref: artifacts and promotions are deployed as they are")
	case s.PromoteFrom != "":
		if err := CheckPromotion(s.PromoteFrom, s.Ref); err != nil {
			return err
		}
	case s.SHA == "" && s.Ref == "" && s.Artifact.IsZero():
		return Invalidf("sha", "is missing: specify a commit to build, a ref, or an artifact")
	case s.SHA != "" && s.Ref != "":
		return Invalidf("ref", "cannot be combined with a commit: specify only one")
	case (s.SHA != "" || s.Ref != "") && !s.Artifact.IsZero():
		return Invalidf("artifact", "cannot be combined with a commit: specify only one")
	}
	if s.Branch != "" && (s.SHA == "" || CheckRef(s.Branch) != nil) {
		return Invalidf("branch", "must name a branch or tag, and needs sha")
	}
	if err := CheckIgnoreMetrics(s.IgnoreMetrics); err != nil {
		return err
	}
	if err := CheckPriority(s.Priority); err != nil {
		return err
	}
	if err := CheckIdempotencyKey("idempotency_key", s.IdempotencyKey); err != nil {
		return err
	}
	switch {
	case s.SHA != "":
		return CheckSHA(s.SHA)
	case s.Ref != "":
		return CheckRef(s.Ref)
	}
	return nil
}

// Action is what people do to a deployment under way.
type Action string

// The actions.
const (
	ActionCancel  Action = "cancel"
	ActionApprove Action = "approve"
	ActionPause   Action = "pause"
	ActionResume  Action = "resume"
	ActionPromote Action = "promote" // the next step now, without waiting for machines or the bake
	ActionAbort   Action = "abort"   // fail now: back, or stay, as the strategy says
)

// ActionOptions say how an action is meant; the zero value is the plain one. It is the body
// of POST /v1/deployments/{id}/{action}, and may be left out.
type ActionOptions struct {
	All bool `json:"all,omitempty"` // promote: all machines at once
	// Wave is the step under way that a promotion is meant to end; nil: whichever it is. With
	// it a retry cannot skip a second one.
	Wave         *int   `json:"wave,omitempty"`
	IgnoreFreeze bool   `json:"ignore_freeze,omitempty"` // promote, resume: in spite of freezes, from now on
	Reason       string `json:"reason,omitempty"`        // cancel, abort: for the record, MaxReasonBytes at most
	// IgnoreMetrics, with resume, is why no metric is to judge it from now on.
	IgnoreMetrics string `json:"ignore_metrics,omitempty"`
}

// DeploymentFilter chooses deployments for a list, newest first.
type DeploymentFilter struct {
	App    string
	Active bool   // only those that have not ended
	Before string // ID to go on after; for paging
	Limit  int    // 1..1000

	Kinds JobKinds // for servers: the API lists builds separately
}

// LogPart is a piece of a build log.
type LogPart struct {
	Data []byte // from the asked offset
	Next int64  // offset to go on from
	Done bool   // nothing will follow
}

// RegionStatus is what a server knows of a region.
type RegionStatus struct {
	Name    string   `json:"name"`
	Local   bool     `json:"local"`
	Leader  string   `json:"leader,omitempty"`
	Servers []string `json:"servers"`
	// ServersAlive are those that gossip sees, in the region itself.
	ServersAlive int `json:"servers_alive"`
	Caches       int `json:"caches"`
	Workers      int `json:"workers"`
	// Machines counts those alive; -1: not known here.
	Machines int  `json:"machines"`
	Seen     bool `json:"seen"` // answered within the last ten seconds
	// Lost: another region has taken over its apps, and it has not caught up yet.
	Lost     bool      `json:"lost,omitempty"`
	Takeover *Takeover `json:"takeover,omitempty"` // the newest of its apps
	// Refounded says that new servers have founded the region again since that takeover.
	Refounded bool `json:"refounded,omitempty"`
	// Links are the links into this region, sorted by source. Only leaders know them, and only of regions that are Seen.
	Links []RegionLink `json:"links,omitempty"`
	// ObjectStore is set by the region's own leader, if it has one.
	ObjectStore *ObjectStoreStatus `json:"object_store,omitempty"`
	// Broken counts the nodes that are alive but broken, and BrokenSamples are the first of them. Only leaders know them.
	Broken        int          `json:"broken,omitempty"`
	BrokenSamples []BrokenNode `json:"broken_samples,omitempty"`
}

// RemovedRegion is the result of removing a region.
type RemovedRegion struct {
	Name  string `json:"name"`
	Index uint64 `json:"index"` // the last one of its log that was seen; a new region of that name must start above it
}

// RegionDetail is all that a server knows of a region.
type RegionDetail struct {
	RegionStatus
	Apps []string `json:"apps"` // homed there
	// Unseen lists, oldest first, this region's records that had not reached the region which took over its apps.
	// Only this region's own servers fill it in.
	Unseen []*Unseen `json:"unseen"`
}

// LeaderStatus says who leads this server's region.
type LeaderStatus struct {
	Region string `json:"region"`
	Name   string `json:"name,omitempty"` // empty: none
	Addr   string `json:"addr,omitempty"` // QUIC address
	HTTP   string `json:"http,omitempty"`
	Self   bool   `json:"self"`
	Index  uint64 `json:"index"` // last applied
	// SilentMS is how long ago a server without a leader last heard one; 0 if it has not since it started.
	SilentMS int64 `json:"silent_ms,omitempty"`
	// Level is the compatibility level that all servers of the region support. Events omit it.
	Level int `json:"level,omitempty"`
}

// RaftPeer is one server of the Raft configuration.
type RaftPeer struct {
	Name   string `json:"name"`
	Addr   string `json:"addr"`
	Voter  bool   `json:"voter"`
	Leader bool   `json:"leader"`
	Level  int    `json:"level"` // of commands that its program can apply, as far as gossip knows
}

// RaftHealth is how a region's servers are, as their leader sees them.
type RaftHealth struct {
	Healthy          bool               `json:"healthy"`           // every server is
	FailureTolerance int                `json:"failure_tolerance"` // healthy voters that may fail before the region stands still
	Servers          []RaftServerHealth `json:"servers"`           // by name
}

// RaftServerHealth is how one server is.
type RaftServerHealth struct {
	Name          string    `json:"name"`
	Addr          string    `json:"addr"`
	Status        string    `json:"status"` // in gossip: alive, failed or left
	Leader        bool      `json:"leader"`
	Voter         bool      `json:"voter"`
	Healthy       bool      `json:"healthy"`
	LastContactMS int64     `json:"last_contact_ms"` // since it heard the leader; -1: it does not tell
	LastTerm      uint64    `json:"last_term"`       // of its last log entry
	LastIndex     uint64    `json:"last_index"`
	StableSince   time.Time `json:"stable_since"` // since when it has been healthy, or not
}

// SnapshotInfo says what is in a snapshot of a region's state.
type SnapshotInfo struct {
	Region  string         `json:"region"`
	Index   uint64         `json:"index"`   // of the last log entry in it
	At      time.Time      `json:"at"`      // the state's clock
	Records map[string]int `json:"records"` // by table
	Active  int            `json:"active"`  // deployments homed in the region that had not ended

	Changes []RestoreChange `json:"changes,omitempty"` // of a restore or its preview
}

// NodeStatus is a member of a region with what it last reported, for node status.
type NodeStatus struct {
	Node
	// NotKnownYet says that Alive is false only because the machine's cell has yet to report, as just after an election.
	NotKnownYet bool              `json:"not_known_yet,omitempty"`
	Version     string            `json:"version,omitempty"`  // of its agent; empty: not known
	Cell        string            `json:"cell,omitempty"`     // of a machine
	Standing    Standing          `json:"standing,omitempty"` // of a machine that is enrolled
	Cordoned    bool              `json:"cordoned,omitempty"` // it is draining, but keeps its apps
	Running     map[string]Digest `json:"running,omitempty"`  // by app
	Problem     string            `json:"problem,omitempty"`
	Fault       NodeFault         `json:"fault,omitempty"` // set if it is alive but broken
	SeenAt      time.Time         `json:"seen_at,omitzero"`

	// DiskFreeBytes is the free space in a machine's data directory. It is nil without NodeFilter.Disk, or if the machine did not answer.
	DiskFreeBytes *int64 `json:"disk_free_bytes,omitempty"`
}

// NewToken asks for a token.
type NewToken struct {
	Name string   `json:"name"`
	Role ACLRole  `json:"role"`
	TTL  Duration `json:"ttl"` // 0: never expires, or with a Grant after DefaultTokenTTL
	// Grant narrows the role, and has none of its own.
	Grant *Grant `json:"grant,omitempty"`
}

// IssuedToken is the only time that a token's secret is shown.
type IssuedToken struct {
	Token
	Secret string `json:"secret"`
}
