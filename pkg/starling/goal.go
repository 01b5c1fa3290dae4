package starling

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Generation orders the goals of one app. It only ever grows. Epoch changes when
// the app's home moves; Sequence counts within it.
type Generation struct {
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`
}

// Compare returns -1, 0 or 1 as g is older than, equal to or newer than o.
func (g Generation) Compare(o Generation) int {
	return cmp.Or(cmp.Compare(g.Epoch, o.Epoch), cmp.Compare(g.Sequence, o.Sequence))
}

// Next returns the generation after g in the same epoch.
func (g Generation) Next() Generation { return Generation{g.Epoch, g.Sequence + 1} }

// Prev returns the generation before g in the same epoch, or g if there is none.
func (g Generation) Prev() Generation { return Generation{g.Epoch, max(g.Sequence, 1) - 1} }

// IsZero reports whether g is before every goal.
func (g Generation) IsZero() bool { return g == Generation{} }

func (g Generation) String() string { return fmt.Sprintf("%d.%d", g.Epoch, g.Sequence) }

// Number is what people call a release: the lower half of Sequence. The upper half grows when a region is restored, and fences.
func (g Generation) Number() uint64 { return g.Sequence % (1 << 32) }

// Label is String for people: with the Number.
func (g Generation) Label() string { return fmt.Sprintf("%d.%d", g.Epoch, g.Number()) }

// Cutoff is a share of the machines, in 1/CutoffAll parts.
type Cutoff uint32

// CutoffAll selects every machine.
const CutoffAll Cutoff = 1_000_000

// Selects reports whether machine is among the share c for a deployment. The same
// machine gets another place for each deployment, so that no machine is always first.
func (c Cutoff) Selects(machine, deployment string) bool {
	return RankOf(machine, deployment) < c.Limit()
}

// Stage says how far machines may go with a goal.
type Stage string

// The stages of a goal. Each allows what the one before it allows.
const (
	StageFetch    Stage = "fetch"    // machines fetch and verify, while the caches still replicate
	StageActivate Stage = "activate" // machines below the cutoff activate
)

// Goal is what machines should run for an app. Within a generation only Stage, Cutoff,
// Ahead, RankLimits and Revision change, which only rise, Held, which only shrinks, and Lone.
type Goal struct {
	App        string     `json:"app"`
	Home       string     `json:"home"`
	Generation Generation `json:"generation"`
	Revision   uint64     `json:"revision"` // counts changes within the generation
	Deployment string     `json:"deployment"`
	SHA        string     `json:"sha,omitempty"` // empty if the artifact has no commit
	Artifact   Digest     `json:"artifact"`
	Origin     string     `json:"origin"` // region that held the artifact first
	Stage      Stage      `json:"stage"`
	Cutoff     Cutoff     `json:"cutoff"`
	// Ahead are the cutoffs of regions that are further than Cutoff. What machines get is
	// the goal as it is in their region, without it.
	Ahead    map[string]Cutoff `json:"ahead,omitempty"`
	Deploy   DeploySpec        `json:"deploy"`
	Priority int               `json:"priority,omitempty"` // the deployment's: whose chunks go first
	Deadline time.Time         `json:"deadline,omitzero"`  // the deployment's: of equal priorities the nearer goes first; zero: none
	// RankLimits select machines beyond the cutoff: those of a lower rank, by PoolKey. They are set only
	// for regions whose servers and agents all know them.
	RankLimits map[string]Rank `json:"rank_limits,omitempty"`
	// Previous is the release that a machine keeps running above the cutoff; zero: none.
	Previous Digest `json:"previous,omitzero"`
	// Anew is the deployment that restarts the release: machines start it anew even if it runs already, unless that
	// was for Anew.
	Anew string `json:"anew,omitempty"`
	// AtOnce is the deployment's: machines switch without regard to max_unavailable and deregister_delay.
	AtOnce bool `json:"at_once,omitempty"`
	// Deleted: the app is no more. Machines remove all that they have of it, but its data only with Wipe.
	Deleted bool `json:"deleted,omitempty"`
	Wipe    bool `json:"wipe,omitempty"`
	// Held are regions whose machines do not activate yet, whatever the cutoff, by name.
	Held []string `json:"held,omitempty"`
	// Former are the targets of the goal and of the release before, where they are others: machines that
	// they choose and Deploy.Targets does not are to stop the app. Machines know that by themselves;
	// this is for those who count them.
	Former []string `json:"former,omitempty"`

	// Kind is missing where a server of 0.7.0 has handled the goal, so no transition may read it. Read it with EffectiveKind.
	Kind DeploymentKind `json:"kind,omitempty" audit:"-"`
	// Lineage lets a machine detect that it has missed a deletion.
	Lineage Lineage `json:"lineage,omitzero" audit:"-"`
	// FollowsRelease says that machines run the app's newest release, if any, until this goal selects them.
	FollowsRelease bool `json:"follows_release,omitempty" audit:"-"`
	// TrialSince is the generation of the first release after the newest proven one. It is zero if there is none.
	TrialSince Generation `json:"trial_since,omitzero" audit:"-"`
	// Earlier are the releases whose Deploy.Assets machines also serve, the newest first. With Artifact, there are at most Deploy.Keep.
	Earlier []Digest `json:"earlier,omitempty" audit:"-"`
	// Unseen is the release that a revert takes back, if it has assets and no visitor has seen it.
	Unseen Digest `json:"unseen,omitzero" audit:"-"`
	// Lone says that an app with hosts had one machine when the wave began, so no ingress has a choice to make.
	Lone bool `json:"lone,omitempty" audit:"-"`
	// Baseline is the newest release as a goal, for machines that have missed it. Servers add it to the feed, and never store it.
	Baseline *Goal `json:"baseline,omitempty"`
}

// AnyOf chooses the machines that any of its selectors chooses.
type AnyOf []Selector

// Matches reports whether any selector chooses n.
func (a AnyOf) Matches(n *Node) bool {
	return slices.ContainsFunc(a, func(s Selector) bool { return s.Matches(n) })
}

// FormerTargets returns the selectors of Former.
func (g *Goal) FormerTargets() AnyOf {
	var out AnyOf
	for _, text := range g.Former {
		if sel, err := StoredSelector(text); err == nil {
			out = append(out, sel)
		}
	}
	return out
}

// In returns the goal as it is in a region: g itself where none is ahead.
func (g *Goal) In(region string) *Goal {
	if len(g.Ahead) == 0 {
		return g
	}
	here := *g
	here.Cutoff, here.Ahead = max(g.Cutoff, g.Ahead[region]), nil
	return &here
}

// GoalsIn returns goals as a region's machines get them: as they are there, with selectors that
// machines of every level read alike. Their targets are the Placement.
func GoalsIn(goals []*Goal, region string) []*Goal {
	out := make([]*Goal, len(goals))
	for i, g := range goals {
		out[i] = g.In(region)
		if common := CommonTargets(g.Deploy.Placement()); common != g.Deploy.Targets {
			told := *out[i]
			told.Deploy.Targets = common
			out[i] = &told
		}
	}
	return out
}

var stageRank = map[Stage]int{StageFetch: 1, StageActivate: 2}

// AtLeast reports whether s allows what o allows.
func (s Stage) AtLeast(o Stage) bool { return stageRank[s] >= stageRank[o] }

// Supersedes reports whether g may replace old: a newer generation, or a later
// revision of the same one.
func (g *Goal) Supersedes(old *Goal) bool {
	if old == nil {
		return true
	}
	if c := g.Generation.Compare(old.Generation); c != 0 {
		return c > 0
	}
	return g.Revision > old.Revision
}
