package inspectcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// listMachinesWithin bounds the search for the machines of an app that is down.
const listMachinesWithin = 10 * time.Second

// explained is the result of `why`. Status and Summary are set if an app was asked about.
type explained struct {
	*starling.Why                     // nil if the app's deployments have been pruned
	Status        *starling.AppStatus `json:"status,omitempty"`
	Summary       []string            `json:"summary,omitempty"`

	unheard []string // regions
}

// explain explains the named deployment or app.
func explain(ctx context.Context, c *client.Client, name, machine, region string) (*explained, error) {
	asDeployment := sync.OnceValues(func() (*starling.Why, error) { return c.Why(ctx, name, machine, region) })
	mayBeID, mayBeApp := strings.HasPrefix(name, "d-"), starling.CheckName("app", name) == nil
	if mayBeID || !mayBeApp { // a search for an unknown deployment waits for other regions
		if w, err := asDeployment(); !errors.Is(err, starling.ErrNotFound) || !mayBeApp {
			return &explained{Why: w}, err
		}
	}
	list, appErr := c.AppStatuses(ctx, name)
	deleted := errors.Is(appErr, starling.ErrNotFound) || appErr == nil && len(list.Apps) == 0 // or it never existed
	if appErr != nil && !deleted {
		return nil, appErr
	}
	recent, listErr := c.Deployments(ctx, starling.DeploymentFilter{App: name, Limit: recentDeployments})
	switch {
	case deleted && len(recent) > 0:
		w, err := c.Why(ctx, recent[0].ID, machine, region)
		return &explained{Why: w}, err
	case deleted && (appErr == nil || mayBeID):
		w, err := asDeployment()
		return &explained{Why: w}, err
	case deleted:
		return nil, appErr
	case listErr != nil:
		return nil, listErr
	}
	app := &list.Apps[0]
	var ailments []starling.Ailment
	if app.Condition == starling.ConditionAiling {
		var err error
		if ailments, err = c.Ailments(ctx); err != nil {
			return nil, err
		}
	}
	id := deploymentToExplain(app, ailments, recent)
	if id == "" {
		return nil, starling.Advise(fmt.Errorf("app %s has no deployment", name), "starling deploy %s creates one", name)
	}
	var targeted *view.Targeted
	if app.Condition == starling.ConditionDown {
		targeted = findTargeted(ctx, c, app)
	}
	out := &explained{Status: app, Summary: view.AppSummary(app, list.Unheard, targeted), unheard: list.Unheard}
	if w, err := c.Why(ctx, id, machine, region); err == nil {
		out.Why = w
	} else if !errors.Is(err, starling.ErrNotFound) || machine != "" {
		return nil, err
	}
	return out, nil
}

// deploymentToExplain chooses, in this order: a rollout, an unhealthy release, another unfinished deployment, an attempt
// that has failed or was cancelled since the last success, and the release. It returns "" if there is no deployment.
func deploymentToExplain(app *starling.AppStatus, ailments []starling.Ailment, recent []*starling.Deployment) string {
	ailing := slices.IndexFunc(ailments, func(a starling.Ailment) bool { return a.App == app.Name })
	switch {
	case app.Next != nil && (ailing < 0 || app.Next.Phase == starling.PhaseRollingOut): // its explanation includes the ailments
		return app.Next.ID
	case ailing >= 0:
		return ailments[ailing].Deployment
	}
	// Deployments do not end in the order of their submission: rollbacks and urgent ones pass others.
	var last *starling.Deployment
	for _, d := range recent {
		gaveWay := d.SupersededBy != "" || d.EndCause() == starling.CauseUnrelatedPush
		if !gaveWay && (last == nil || d.EndedAt.After(last.EndedAt)) {
			last = d
		}
	}
	switch rel := app.Release; {
	case rel != nil && (last == nil || last.Phase == starling.PhaseSucceeded || !last.EndedAt.After(rel.PhaseAt)):
		return rel.ID
	case last != nil:
		return last.ID
	case len(recent) > 0:
		return recent[0].ID
	}
	return ""
}

// findTargeted lists the machines that match the targets of an app's wanted release. It returns nil if it cannot learn
// the targets or the regions, because the summary is true without them.
func findTargeted(ctx context.Context, c *client.Client, app *starling.AppStatus) *view.Targeted {
	if app.Census == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listMachinesWithin)
	defer cancel()
	d, err := c.Deployment(ctx, app.Census.Deployment)
	if err != nil {
		return nil
	}
	selector, err := starling.StoredSelector(d.Spec.Deploy.Placement())
	if err != nil {
		return nil
	}
	regions, err := c.Regions(ctx)
	if err != nil {
		return nil
	}
	out := &view.Targeted{Selector: d.Spec.Deploy.Targets}
	for _, r := range regions {
		if d.Spec.Deploy.ExcludesRegion(r.Name) {
			continue
		}
		machines, err := machinesIn(ctx, c, r.Name)
		if err != nil {
			out.Unlisted = append(out.Unlisted, r.Name)
		}
		out.Machines = append(out.Machines, slices.DeleteFunc(machines, func(n starling.NodeStatus) bool { return !selector.Matches(&n.Node) })...)
	}
	return out
}

func machinesIn(ctx context.Context, c *client.Client, region string) ([]starling.NodeStatus, error) {
	there, err := c.InRegion(ctx, region)
	if err != nil {
		return nil, err
	}
	return there.FindNodes(ctx, starling.NodeFilter{Role: starling.RoleMachine})
}
