package rights

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// everywhere stands for all regions. It is not a valid region name, so only a grant without a region restriction matches it.
const everywhere = "*"

// Object is the target of an act: an app or, if App is empty, the machines and servers of regions.
type Object struct {
	App     string
	Labels  map[string]string
	Regions []string // empty: all
	Targets []string // selectors of the machines that the app uses or will use
	Upgrade bool     // the app upgrades Starling itself

	LabelsUnknown bool // see App
}

// requiresTags reports whether all targets require the tags.
func (o *Object) requiresTags(tags map[string]string) bool {
	if len(tags) == 0 {
		return true
	}
	for _, text := range o.Targets {
		sel, err := starling.StoredSelector(text)
		for tag, value := range tags {
			if err != nil || !sel.Requires(tag, value) {
				return false
			}
		}
	}
	return len(o.Targets) > 0
}

func (o *Object) String() string {
	text := " in every region"
	if len(o.Regions) > 0 {
		text = " in " + strings.Join(o.Regions, ", ")
	}
	if o.App != "" {
		text = " on app " + o.App + text
	}
	return text
}

// App holds the properties of an app that affect authorization. Its home region is ignored, so a move or a takeover
// changes no permissions.
type App struct {
	Spec *starling.App
	// Targets are selectors in addition to the spec's: where the app runs, ran before it was stopped, and is about to run.
	Targets []string
	// LabelsUnknown marks a deleted or restored app whose labels are lost. It is private if any labels could make it so.
	LabelsUnknown bool
}

// To returns the permission required to perform act on the app.
func (a App) To(act starling.Act) Need {
	n := Need{Act: act, On: &Object{App: a.Spec.Name, Labels: a.Spec.Labels, Upgrade: a.Spec.Deploy.Upgrade, LabelsUnknown: a.LabelsUnknown}}
	n.On.Targets = slices.DeleteFunc(append([]string{a.Spec.Deploy.Targets}, a.Targets...), func(text string) bool { return text == starling.StoppedTargets })
	var all []string
	for _, text := range n.On.Targets {
		sel, err := starling.StoredSelector(text)
		regions, bounded := sel.Regions()
		if err != nil || !bounded {
			return n
		}
		all = append(all, regions...)
	}
	slices.Sort(all)
	n.On.Regions = slices.Compact(all)
	return n
}

// guarded is like To, but an unrestricted deployer token also suffices unless the app names approvers.
func (a App) guarded(act starling.Act, purpose string) Need {
	n := a.To(act)
	if n.For = purpose; a.Spec.Deploy.Strategy.Approvers == nil {
		n.Role = starling.ACLDeployer
	}
	return n
}

// ToCreate returns the permissions required to create the app.
func (a App) ToCreate() []Need {
	needs := []Need{a.To(starling.ActChangeSpec), a.To(starling.ActChangeTargets), a.To(starling.ActDeploy)}
	return append(needs, a.toChangePrivileges(privileges{}, privilegesOf(&a.Spec.Deploy))...)
}

// ToChange returns the permissions required to replace the app's spec with next, whose defaults must be set.
func (a App) ToChange(next *starling.App) []Need {
	var needs []Need
	rest := *next
	rest.Deploy.Targets = a.Spec.Deploy.Targets
	rest.Deploy.KeepProcessTargets(&a.Spec.Deploy)
	if next.Deploy.Targets != a.Spec.Deploy.Targets || !next.Deploy.SameProcessTargets(&a.Spec.Deploy) {
		a.Targets = append(slices.Clone(a.Targets), next.Deploy.Targets)
		needs = append(needs, a.To(starling.ActChangeTargets))
	}
	if rest.SpecDigest() != a.Spec.SpecDigest() || len(needs) == 0 {
		needs = append(needs, a.To(starling.ActChangeSpec))
	}
	if !reflect.DeepEqual(next.Source, a.Spec.Source) || a.Spec.Build == nil && next.Build != nil {
		n := a.To(starling.ActDeploy)
		n.For = "to change its source, since pushes to it can deploy"
		needs = append(needs, n)
	}
	if next.Deploy.Upgrade {
		needs = append(needs, Need{Role: starling.ACLOperator, For: "to upgrade Starling"})
	}
	if !maps.Equal(next.Labels, a.Spec.Labels) {
		needs = append(needs, Need{Role: starling.ACLOperator, For: "to change an app's labels, which determine permissions"})
	}
	if was := &a.Spec.Deploy.Strategy; was.Approval && !was.SameApproval(&next.Deploy.Strategy) {
		needs = append(needs, a.guarded(starling.ActOperate, "to change how it is approved"))
	}
	if was, is := a.Spec.Environment, next.Environment; was.PromotionsOnly() && (is == nil || is.Family != was.Family || is.PromoteFrom != was.PromoteFrom) {
		needs = append(needs, a.guarded(starling.ActOperate, "to change where it is promoted from"))
	}
	return append(needs, a.toChangePrivileges(privilegesOf(&a.Spec.Deploy), privilegesOf(&next.Deploy))...)
}

// ToDelete returns the permissions required to delete the app. Deletion is privileged, because whoever recreates the
// app chooses its labels and approvers.
func (a App) ToDelete() []Need { return []Need{a.guarded(starling.ActOperate, "to delete it")} }

// ToRun returns the permissions required to run a one-off command for the app.
func (a App) ToRun() []Need {
	needs := []Need{a.To(starling.ActRun)}
	if a.Spec.Deploy.Strategy.Approval {
		needs = append(needs, a.guarded(starling.ActEmergency, "to run an unapproved command"))
	}
	return append(needs, a.toChangePrivileges(privileges{}, privileges{asAgent: runsAsAgent(&a.Spec.Deploy)})...)
}

// ToRollBack returns the permissions required to roll the app back. If the app names approvers, the rollback waits for them.
func (a App) ToRollBack() []Need {
	needs := []Need{a.To(starling.ActDeploy)}
	if s := &a.Spec.Deploy.Strategy; s.Approval && s.Approvers == nil {
		needs = append(needs, a.guarded(starling.ActApprove, "to roll back, which skips approval"))
	}
	return needs
}

// ToListSecrets returns the permissions required to list the secrets of the app, which may be private.
func (a App) ToListSecrets() []Need {
	return []Need{a.To(starling.ActListSecrets), a.To(starling.ActInspect)}
}
