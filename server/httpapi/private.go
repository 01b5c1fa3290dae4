package httpapi

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/privacy"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// Routes about one app refuse callers who may not inspect it, and lists leave such apps out.

func (a *api) anyPrivate() bool {
	return slices.ContainsFunc(a.Access.Rules().Rules, func(r starling.Rule) bool { return r.Private })
}

// hiddenFrom returns a predicate for the apps that the caller may not inspect. It caches its results, so use it briefly.
func (a *api) hiddenFrom(ctx context.Context) func(app string) bool {
	r, known := a.reader(ctx), map[string]bool{}
	return func(app string) bool {
		hidden, ok := known[app]
		if !ok {
			hidden = !r.MayReadApp(app)
			known[app] = hidden
		}
		return hidden
	}
}

// visible returns those items whose app the caller may inspect, and never nil.
func visible[T any](ctx context.Context, a *api, items []T, appOf func(T) string) []T {
	hidden := a.hiddenFrom(ctx)
	return list(slices.DeleteFunc(slices.Clone(items), func(item T) bool { return hidden(appOf(item)) }))
}

// visibleDeployments fills a page with deployments that the caller may inspect. It reads maxHiddenPages pages at most.
func (a *api) visibleDeployments(ctx context.Context, f starling.DeploymentFilter) []*starling.Deployment {
	const maxHiddenPages = 100
	r, want := a.reader(ctx), f.Limit
	var out []*starling.Deployment
	for range maxHiddenPages {
		page := a.State.Deployments(f)
		for _, d := range page {
			if len(out) < want && r.MayReadDeployment(d) {
				out = append(out, d)
			}
		}
		if len(out) == want || len(page) < f.Limit {
			break
		}
		f.Before, f.Limit = page[len(page)-1].ID, maxDeploymentsList
	}
	return out
}

// hideRunning removes hidden apps from what a machine is shown to run.
func hideRunning(n *starling.NodeStatus, hidden func(string) bool) {
	before := len(n.Running)
	n.Running = maps.Clone(n.Running)
	if maps.DeleteFunc(n.Running, func(app string, _ starling.Digest) bool { return hidden(app) }); len(n.Running) < before && n.Problem != "" {
		n.Problem = "hidden: this machine runs a private app"
		if n.Fault != "" {
			n.Problem = "broken: " + n.Fault.Text()
		}
	}
}

// onDeploymentsApp requires act on a deployment's app. It leaves an unknown deployment to the handler.
func (a *api) onDeploymentsApp(c *call, act starling.Act) ([]rights.Need, error) {
	d, ok := a.State.Deployment(c.id)
	if !ok {
		return nil, nil
	}
	return []rights.Need{privacy.For(a.State.View(), nil).AppOf(d).To(act)}, nil
}

func (a *api) onArtifact(c *call, _ starling.Act) ([]rights.Need, error) {
	digest, err := starling.ParseDigest(c.digest)
	if err != nil {
		return nil, nil // the handler refuses it
	}
	return a.toUse(c, digest, 0)
}

// withSource adds to needs the right to read the artifact that a request deploys or plans: it may be another app's.
func withSource(needs needsOf) needsOf {
	return func(a *api, c *call, act starling.Act) ([]rights.Need, error) {
		all, err := needs(a, c, act)
		var body struct {
			App         string          `json:"app"`
			Artifact    starling.Digest `json:"artifact"`
			PromoteFrom string          `json:"promote_from"`
			Spec        *starling.App   `json:"spec"` // of a plan
		}
		if err != nil || !a.anyPrivate() || json.Unmarshal(c.body, &body) != nil {
			return all, err
		}
		if !body.Artifact.IsZero() && body.PromoteFrom == "" { // a promotion only compares it with the source's
			lacks, err := a.toUse(c, body.Artifact, a.sourceWait())
			return append(all, lacks...), err
		}
		if c.app != "" {
			body.App = c.app
		}
		to, ok := a.State.App(body.App)
		if c.app != "" && body.Spec != nil {
			to, ok = body.Spec, true
		}
		if !ok || to.Environment == nil || body.PromoteFrom == "" {
			return all, nil
		}
		for _, from := range a.State.Apps() {
			if e := from.Environment; e != nil && e.Family == to.Environment.Family && (e.Name == body.PromoteFrom || from.Name == body.PromoteFrom) {
				all = append(all, a.subject(from.Name).To(starling.ActInspect))
			}
		}
		return all, nil
	}
}

// warnedApp returns the app that a warning is about, or "".
func warnedApp(w starling.Warning) string {
	if w.Kind == starling.WarningJob || w.Kind == starling.WarningProcess || w.Kind == starling.WarningPush || w.Kind == starling.WarningNotification || w.Kind == starling.WarningFewCopies || w.Kind == starling.WarningNameConflict || w.Kind == starling.WarningHostConflict {
		return w.Subject
	}
	return ""
}
