package starling

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// MaxEnvironments bounds the environments of a family.
const MaxEnvironments = 16

// Environment makes an app a member of a family: apps that run the same code on different machines, with different
// settings. The app must be named FAMILY-NAME or FAMILY. Permissions match app names, so an arbitrary name must not be
// able to join a family.
type Environment struct {
	Family string `json:"family"`
	Name   string `json:"name"`
	Order  int    `json:"order"` // from 1; releases are promoted to higher ones
	// PromoteFrom restricts new code to promotions from this environment. If it is empty, anything may be deployed.
	PromoteFrom string `json:"promote_from,omitempty"`
}

// PromotionsOnly reports whether new code comes by promotion alone. e may be nil.
func (e *Environment) PromotionsOnly() bool { return e != nil && e.PromoteFrom != "" }

// TakesPushes reports whether any push may deploy an app. Without a branch, only a family's first environment follows the
// repository's default one.
func (a *App) TakesPushes() bool {
	e := a.Environment
	return e == nil || a.Source.Branch != "" || e.Order == 1 && !e.PromotionsOnly()
}

func (a *App) validateEnvironment() error {
	e := a.Environment
	if e == nil {
		return nil
	}
	switch err := cmp.Or(CheckName("environment.family", e.Family), CheckName("environment.name", e.Name)); {
	case err != nil:
		return err
	case a.Name != e.Family && a.Name != e.Family+"-"+e.Name:
		return Invalidf("environment", "the app for this environment must be named %s-%s or %s, not %s", e.Family, e.Name, e.Family, a.Name)
	case e.Order < 1 || e.Order > MaxEnvironments:
		return Invalidf("environment.order", "%d is not between 1 and %d", e.Order, MaxEnvironments)
	case e.PromoteFrom == "":
		return nil
	case e.PromoteFrom == e.Name:
		return Invalidf("environment.promote_from", "cannot be the environment itself")
	case a.Source.Branch != "":
		return WithHint("environment.promote_from", "remove either the branch or promote_from", "allows promotions only, but pushes to branch %.80q would deploy here", a.Source.Branch)
	}
	return CheckName("environment.promote_from", e.PromoteFrom)
}

// Family lists the apps that are environments of one app block, in promotion order.
type Family []*App

// FamilyOf returns the apps that belong to the named family.
func FamilyOf(apps []*App, name string) Family {
	var f Family
	for _, a := range apps {
		if a.Environment != nil && a.Environment.Family == name {
			f = append(f, a)
		}
	}
	slices.SortFunc(f, func(a, b *App) int {
		return cmp.Or(cmp.Compare(a.Environment.Order, b.Environment.Order), cmp.Compare(a.Name, b.Name))
	})
	return f
}

// Names returns the names of the environments, separated by commas.
func (f Family) Names() string {
	names := make([]string, len(f))
	for i, a := range f {
		names[i] = a.Environment.Name
	}
	return strings.Join(names, ", ")
}

// In returns the app of an environment, or an ErrNotFound that lists the existing environments.
func (f Family) In(environment string) (*App, error) {
	if i := slices.IndexFunc(f, func(a *App) bool { return a.Environment.Name == environment }); i >= 0 {
		return f[i], nil
	}
	err := fmt.Errorf("environment %.80q: %w", environment, ErrNotFound)
	if len(f) == 0 {
		return nil, Advise(err, "use the name from the app block, without the environment; starling app apply creates the environments in the app file")
	}
	return nil, Advise(err, "%s has %s", f[0].Environment.Family, f.Names())
}

// Promotion identifies the release from which a deployment's artifact was promoted.
type Promotion struct {
	Environment string `json:"environment"`
	App         string `json:"app"`
	Deployment  string `json:"deployment"`
	Release     uint64 `json:"release"`
}

// Relation compares an environment's release with that of the environment from which it is promoted.
type Relation string

// Values of Relation.
const (
	RelationSame   Relation = "same"   // both run one artifact of one commit
	RelationBehind Relation = "behind" // the other has something newer
	RelationAhead  Relation = "ahead"  // a promotion would bring something older
	RelationApart  Relation = "apart"  // neither release is known to descend from the other
)

// EnvironmentStatus describes an environment's release, and compares it with that of the preceding environment.
type EnvironmentStatus struct {
	Environment
	App     string              `json:"app"`
	Home    string              `json:"home"`
	Release *EnvironmentRelease `json:"release,omitempty"` // the newest that succeeded; nil: none has
	// Unproven is the reason why Release cannot be promoted now, or empty if it can.
	Unproven string `json:"unproven,omitempty"`
	// Pending is the deployment that is under way, or else the next.
	Pending      string `json:"pending,omitempty"`
	PendingPhase Phase  `json:"pending_phase,omitempty"`

	Follows  string     `json:"follows,omitempty"`  // PromoteFrom, or the environment before it
	Relation Relation   `json:"relation,omitempty"` // relative to Follows; empty if Follows has no release
	Commits  *CommitLog `json:"commits,omitempty"`  // by which it is behind or ahead; nil: not known
}

// EnvironmentRelease summarizes an environment's release.
type EnvironmentRelease struct {
	Number     uint64     `json:"number"`
	Deployment string     `json:"deployment"`
	SHA        string     `json:"sha,omitempty"`
	Commit     *Commit    `json:"commit,omitempty"` // nil: not known
	Artifact   Digest     `json:"artifact"`
	At         time.Time  `json:"at"`
	Promotion  *Promotion `json:"promotion,omitempty"`
}

// CheckPromotion validates the promote_from and ref fields of a deployment request. A promotion takes no ref; a commit
// or artifact in the request acts as a precondition.
func CheckPromotion(from, ref string) error {
	switch {
	case from == "":
		return nil
	case ref != "":
		return Invalidf("ref", "a promotion does not build: specify the expected commit by its full SHA, or omit it")
	}
	return CheckName("promote_from", from)
}
