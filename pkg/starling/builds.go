package starling

import (
	"slices"
	"strings"
	"time"
)

// Retention of builds that are not deployed.
const (
	BuildLifetime = 7 * 24 * time.Hour
	MaxKeptBuilds = 5 // of each app
)

// StagingPriority is the priority of a staged build's transfers. It is below that of every deployment.
const StagingPriority = -1

// BuildRequest asks for a build without a deployment. Fields that a Submission also has mean the same.
type BuildRequest struct {
	App      string `json:"app"`
	SHA      string `json:"sha,omitempty"`
	Ref      string `json:"ref,omitempty"`
	Artifact Digest `json:"artifact,omitzero"`
	Image    string `json:"image,omitempty"`
	// Stage makes the app's machines download and unpack the artifact too.
	Stage           bool `json:"stage,omitempty"`
	Rebuild         bool `json:"rebuild,omitempty"`
	SkipUnreachable bool `json:"skip_unreachable,omitempty"`

	IdempotencyKey string `json:"-"`
	From           Origin `json:"-"`
}

// Validate checks the request as Submission.Validate does.
func (r *BuildRequest) Validate() error {
	s := Submission{App: r.App, SHA: r.SHA, Ref: r.Ref, Artifact: r.Artifact, Image: r.Image, Rebuild: r.Rebuild, IdempotencyKey: r.IdempotencyKey}
	return s.Validate()
}

// BuildOnly marks a Deployment record as a build. A build changes no goal and makes no release.
type BuildOnly struct {
	Stage     bool      `json:"stage,omitempty"`
	ExpiresAt time.Time `json:"expires_at,omitzero"` // set once the app's regions hold the artifact
	// WasStaged says that an earlier build had staged the artifact, so a cancellation leaves it on the machines.
	WasStaged bool `json:"was_staged,omitempty"`
}

// IsBuild reports whether d is a build, and deploys nothing.
func (d *Deployment) IsBuild() bool { return d.BuildOnly != nil }

// JobKinds selects deployments, builds or both.
type JobKinds int

// Values of JobKinds.
const (
	OnlyDeployments JobKinds = iota
	OnlyBuilds
	DeploymentsAndBuilds
)

// Includes reports whether k selects a build, or a deployment if build is false.
func (k JobKinds) Includes(build bool) bool {
	return k == DeploymentsAndBuilds || build == (k == OnlyBuilds)
}

// BuildStatus is an entry of an app's list of builds.
type BuildStatus struct {
	ID        string    `json:"id"`
	SHA       string    `json:"sha,omitempty"`
	Ref       string    `json:"ref,omitempty"`
	Image     string    `json:"image,omitempty"`
	Artifact  Digest    `json:"artifact,omitzero"`
	Phase     Phase     `json:"phase"`
	Reason    string    `json:"reason,omitempty"`
	Actor     string    `json:"actor"`
	CreatedAt time.Time `json:"created_at"`
	// ReadyIn lists the regions whose caches hold the artifact now.
	ReadyIn []string `json:"ready_in" nullable:"false"`
	// ExpiresAt is zero unless the build is being kept for a later deployment.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	// Held counts the Machines that have the staged artifact now. Both cover the live targets in the regions that answer.
	Held     int `json:"held"`
	Machines int `json:"machines"`
	// State is the phase until the build has its result, and then one of the constants below.
	State string `json:"state"`
}

// States of a build that its regions have received.
const (
	BuildReady    = "ready"    // the caches keep it
	BuildStaged   = "staged"   // the app's machines keep it too
	BuildDeployed = "deployed" // it is one of the app's releases
	BuildExpired  = "expired"  // it is no longer kept
)

// KeptBuild is a build whose artifact the caches hold for a later deployment.
type KeptBuild struct {
	ID        string    `json:"id"`
	SHA       string    `json:"sha,omitempty"`
	Artifact  Digest    `json:"artifact"`
	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at"`
}

// KeptBuilds are an app's builds that are neither deployed nor expired. A value is never modified, and nil has none.
type KeptBuilds struct {
	All []KeptBuild `json:"all"` // the first to expire comes first
	// Staging tells machines to hold one of them. Its App is the StagingName, and it never leaves StageFetch.
	Staging *Goal `json:"staging,omitempty"`
}

// List returns All.
func (k *KeptBuilds) List() []KeptBuild {
	if k == nil {
		return nil
	}
	return k.All
}

// StagingGoal returns Staging.
func (k *KeptBuilds) StagingGoal() *Goal {
	if k == nil {
		return nil
	}
	return k.Staging
}

// IsStaged reports whether machines are to hold b.
func (k *KeptBuilds) IsStaged(b KeptBuild) bool {
	g := k.StagingGoal()
	return g != nil && g.Deployment == b.ID
}

// With adds a build, which becomes the staged one unless staging is nil. It drops an earlier build of the same commit
// and artifact, and the oldest beyond MaxKeptBuilds, but never the staged one.
func (k *KeptBuilds) With(b KeptBuild, staging *Goal) *KeptBuilds {
	next := &KeptBuilds{Staging: staging}
	if staging == nil {
		next.Staging = k.StagingGoal()
	}
	next.All = slices.DeleteFunc(slices.Clone(k.List()), func(old KeptBuild) bool {
		return old.Artifact == b.Artifact && old.SHA == b.SHA && !next.IsStaged(old)
	})
	if len(next.All) >= MaxKeptBuilds {
		oldest := slices.IndexFunc(next.All, func(old KeptBuild) bool { return !next.IsStaged(old) })
		next.All = slices.Delete(next.All, oldest, oldest+1)
	}
	next.All = append(next.All, b)
	return next
}

// Without removes builds. It returns k itself if there is none to remove.
func (k *KeptBuilds) Without(remove func(KeptBuild) bool) *KeptBuilds {
	if !slices.ContainsFunc(k.List(), remove) {
		return k
	}
	next := &KeptBuilds{All: slices.DeleteFunc(slices.Clone(k.All), remove)}
	if len(next.All) == 0 {
		return nil
	}
	if slices.ContainsFunc(next.All, k.IsStaged) {
		next.Staging = k.Staging
	}
	return next
}

const stagingSuffix = "+staged"

// StagingName is the name under which an app's staged build appears in goals and reports. It is not a valid app name,
// so it collides with none.
func StagingName(app string) string { return app + stagingSuffix }

// StagedApp returns the app of a StagingName, and false for any other name.
func StagedApp(name string) (app string, ok bool) { return strings.CutSuffix(name, stagingSuffix) }

// The events of builds. They have their own types, so that no reader takes a build for a deployment.
const (
	EventBuildQueued = "build.queued"
	EventBuildPhase  = "build.phase"  // Phase; Detail: the reason
	EventBuildPlaced = "build.placed" // Detail: the region
)
