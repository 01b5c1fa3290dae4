package starling

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Origin says from where a submission came.
type Origin struct {
	Addr  string `json:"addr,omitempty"`  // of the caller, as the server saw it that was called
	Agent string `json:"agent,omitempty"` // the caller's User-Agent: its own claim
	Token string `json:"token,omitempty"` // ID of the token; its name is the actor's

	// As the git host reported them. A promotion inherits them from its source.
	Pusher      string `json:"pusher,omitempty"` // account name
	PusherEmail string `json:"pusher_email,omitempty"`
}

// PushedBy reports whether a person's or token's name may be the pusher's. Git hosts often hide email addresses, so
// an address also matches if its local part is the pusher's account name. A false match only costs an approver.
func (o Origin) PushedBy(name string) bool {
	local, _, _ := strings.Cut(name, "@")
	return o.PusherEmail != "" && strings.EqualFold(name, o.PusherEmail) ||
		o.Pusher != "" && (strings.EqualFold(name, o.Pusher) || strings.EqualFold(local, o.Pusher))
}

// Bounds of what is told of a submission and of a build.
const (
	MaxOriginBytes   = 256 // of each field
	MaxCommits       = 100
	MaxCommitBytes   = 100  // of a subject, and of an author
	MaxCommitsBytes  = 4096 // of all subjects and authors together
	CommitShortBytes = 12   // of a commit's name in a list
)

// Plain returns o within its bounds, in text that is safe to print.
func (o Origin) Plain() Origin {
	for _, field := range []*string{&o.Addr, &o.Agent, &o.Token, &o.Pusher, &o.PusherEmail} {
		*field = textWithin(*field, MaxOriginBytes)
	}
	return o
}

// CommitLog lists what a build's commit brings on top of the release that ran when it began.
type CommitLog struct {
	Since   string   `json:"since"` // that release's commit; empty: there was none, and only the build's own is listed
	Commits []Commit `json:"commits,omitempty"`
	// Omitted are older ones, beyond the bounds.
	Omitted int `json:"omitted,omitempty"`
	// Removed counts commits of Since that are not in the new one: history was rewritten, or
	// an older commit is built.
	Removed int    `json:"removed,omitempty"`
	Problem string `json:"problem,omitempty"` // why nothing is known
}

// Commit is one commit of a list, newest first.
type Commit struct {
	SHA     string    `json:"sha"` // in a CommitLog, CommitShortBytes of it
	Author  string    `json:"author"`
	At      time.Time `json:"at"`
	Subject string    `json:"subject"`
}

func (c Commit) plain() Commit {
	c.SHA, c.Author, c.Subject = textWithin(c.SHA, CommitShortBytes), textWithin(c.Author, MaxCommitBytes), textWithin(c.Subject, MaxCommitBytes)
	return c
}

// Plain returns l within its bounds, in text that is safe to print.
func (l CommitLog) Plain() CommitLog {
	l.Since, l.Problem = textWithin(l.Since, 64), textWithin(l.Problem, MaxOriginBytes)
	l.Omitted, l.Removed = max(0, l.Omitted), max(0, l.Removed)
	all := l.Commits
	l.Commits = nil
	size := 0
	for i, c := range all {
		c = c.plain()
		size += len(c.Author) + len(c.Subject)
		if i >= MaxCommits || size > MaxCommitsBytes {
			l.Omitted += len(all) - i
			break
		}
		l.Commits = append(l.Commits, c)
	}
	return l
}

// textWithin cuts s to n bytes, without what is no character or moves a terminal's cursor.
func textWithin(s string, n int) string {
	s = strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, s)
	for len(s) > n {
		_, last := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-last]
	}
	return s
}

// Built says by which build an artifact came to be.
type Built struct {
	Deployment string    `json:"deployment"`
	Worker     string    `json:"worker"` // and its slot
	StartedAt  time.Time `json:"started_at"`
	EndedAt    time.Time `json:"ended_at"`
}

// Signature is a verified signature of an artifact's manifest.
type Signature struct {
	By    string    `json:"by"`  // the identity in the certificate
	Key   string    `json:"key"` // SHA-256 of the public key
	At    time.Time `json:"at"`  // as the signer said
	Roles []Role    `json:"roles"`
}

// Provenance says where a deployment's artifact came from.
type Provenance struct {
	Deployment string     `json:"deployment"`
	App        string     `json:"app"`
	SHA        string     `json:"sha,omitempty"`
	Artifact   *Artifact  `json:"artifact,omitempty"`   // with its build
	Cached     bool       `json:"cached"`               // it was built for an earlier deployment, or pushed
	Command    []string   `json:"command,omitempty"`    // that built it
	Dockerfile string     `json:"dockerfile,omitempty"` // that built it, instead of Command
	Signature  *Signature `json:"signature,omitempty"`
	// Attestation is the statement of the build; nil: there is none.
	Attestation *Attestation `json:"attestation,omitempty"`
	// BaseImages are those of the Dockerfile according to Attestation, each as NAME[:TAG]@DIGEST.
	BaseImages []string `json:"base_images,omitempty"`
	// Engine built the Dockerfile according to Attestation, such as "BuildKit 0.26".
	Engine string `json:"engine,omitempty"`
	// Problem says why there is no signature: the manifest is gone, say, or is not what was signed.
	Problem string `json:"problem,omitempty"`
}

// HistoryEntry is one deployment of an app: who, what, when, from where, and what it changed.
type HistoryEntry struct {
	ID          string        `json:"id"`
	Actor       string        `json:"actor"`
	From        *Origin       `json:"from,omitempty"`
	CreatedAt   time.Time     `json:"created_at"`
	EndedAt     time.Time     `json:"ended_at,omitzero"`
	Phase       Phase         `json:"phase"`
	Reason      string        `json:"reason,omitempty"`
	Image       string        `json:"image,omitempty"`
	ImageDigest Digest        `json:"image_digest,omitzero"`
	SHA         string        `json:"sha,omitempty"`
	Ref         string        `json:"ref,omitempty"`
	Artifact    Digest        `json:"artifact,omitzero"`
	Generation  Generation    `json:"generation"`
	Release     uint64        `json:"release,omitempty"` // Generation.Number
	RollbackOf  string        `json:"rollback_of,omitempty"`
	Order       Order         `json:"order,omitempty"`
	Revision    uint64        `json:"revision"` // of the app's spec
	Approval    *Approval     `json:"approval,omitempty"`
	ApprovedBy  []string      `json:"approved_by,omitempty"` // where the app names approvers
	Changes     []FieldChange `json:"changes"`               // of the spec since the deployment before
	Commits     *CommitLog    `json:"commits,omitempty"`
	Promotion   *Promotion    `json:"promotion,omitempty"`

	Kind DeploymentKind `json:"kind,omitempty"`

	FailedWorker string `json:"failed_worker,omitempty"` // on which its build failed

	Branch     string `json:"branch,omitempty"`
	RevertedBy string `json:"reverted_by,omitempty"` // the automatic rollback that ended its watch

	Standing DeploymentStanding `json:"standing,omitzero"`

	State     ReleaseState `json:"state,omitempty" doc:"Present state of the release that it has brought or tried: trial, proven or rejected; omitted if that is not known"`
	Rejection string       `json:"rejection,omitempty" doc:"Why that release was rejected. A failed deployment has reason instead"`
}

// DeploymentDiff is what lies between two deployments of an app.
type DeploymentDiff struct {
	App     string        `json:"app"`
	From    string        `json:"from"` // deployment
	To      string        `json:"to"`
	SHAs    [2]string     `json:"shas"`
	Images  []string      `json:"images,omitempty"` // of From and To, if either imported one
	Changes []FieldChange `json:"changes"`

	Commits        []Commit `json:"commits" doc:"Commits that only the second deployment has"`
	Omitted        int      `json:"omitted,omitempty" doc:"Number of older commits that the field commits leaves out"`
	Removed        []Commit `json:"removed,omitempty" doc:"Commits that only the first deployment has"`
	RemovedOmitted int      `json:"removed_omitted,omitempty" doc:"Number of older commits that the field removed leaves out"`
	// Gaps has To if commits may differ that are not listed. Problem says why, unless there are only too many.
	Gaps    []string `json:"gaps,omitempty"`
	Problem string   `json:"problem,omitempty"`
}

// MaxDiffCommits bounds each list of a CommitDiff.
const MaxDiffCommits = 1000

// CommitDiff lists the commits that only one of two commits contains, newest first.
type CommitDiff struct {
	Commits        []Commit `json:"commits"` // as in DeploymentDiff
	Omitted        int      `json:"omitted,omitempty"`
	Removed        []Commit `json:"removed,omitempty"`
	RemovedOmitted int      `json:"removed_omitted,omitempty"`
}

// Plain returns d within its bounds, in text that is safe to print.
func (d CommitDiff) Plain() CommitDiff {
	plain := func(all []Commit, omitted int) ([]Commit, int) {
		out := make([]Commit, min(len(all), MaxDiffCommits))
		for i := range out {
			out[i] = all[i].plain()
		}
		return out, max(0, omitted) + len(all) - len(out)
	}
	d.Commits, d.Omitted = plain(d.Commits, d.Omitted)
	d.Removed, d.RemovedOmitted = plain(d.Removed, d.RemovedOmitted)
	return d
}

// ReleaseStatus is a release with what a rollback to it would take, where that was asked for.
type ReleaseStatus struct {
	Release
	Number      uint64     `json:"number"`          // Generation.Number
	Image       string     `json:"image,omitempty"` // that it was imported from; set only together with Readiness
	ImageDigest Digest     `json:"image_digest,omitzero"`
	Readiness   *Readiness `json:"readiness,omitempty"`
}

// Readiness says what a rollback to a release would take.
type Readiness struct {
	Current  bool            `json:"current"` // it is what the goal in force names
	Machines int             `json:"machines"`
	Held     int             `json:"held"`    // of Machines: those that hold all of it
	Share    float64         `json:"share"`   // Held of Machines; 1 if there are none
	Regions  []RegionHolding `json:"regions"` // by name
	// RollbackMS is how long it would take; 0: nothing to judge by. Basis says by what.
	RollbackMS int64  `json:"rollback_ms"`
	Basis      string `json:"basis"`

	Copies *Copies `json:"copies,omitempty"`
}

// RegionHolding is a region's part in a release's readiness.
type RegionHolding struct {
	Name     string  `json:"name"`
	Machines int     `json:"machines"` // -1: it did not answer
	Held     int     `json:"held"`
	Share    float64 `json:"share"`
	Placed   bool    `json:"placed"` // its caches hold it
}
