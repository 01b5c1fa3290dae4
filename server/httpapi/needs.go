package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/privacy"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// demand is the permission that a route requires. The zero value is undeclared, and register refuses it.
type demand struct {
	public bool           // no token is required
	own    bool           // any valid token will do
	acts   []starling.Act // the body is read only if the caller has one of these on some object
	needs  needsOf        // per-object permissions; nil if there are none
}

type needsOf func(*api, *call, starling.Act) ([]rights.Need, error)

// public opens a route to callers without a token.
func public() demand { return demand{public: true} }

// needsToken requires a valid token but no right: the route is about the caller's own token.
func needsToken() demand { return demand{own: true} }

// needsRead requires the right to read, which every grant includes.
func needsRead() demand { return needsAct(starling.ActRead, nil) }

// needsInspect is needsRead for a route about one app, which may be private.
func needsInspect(needs needsOf) demand {
	return needsAct(starling.ActRead, func(a *api, c *call, _ starling.Act) ([]rights.Need, error) {
		if !a.anyPrivate() {
			return nil, nil
		}
		return needs(a, c, starling.ActInspect)
	})
}

// needsRole requires the route's role, from a grant that is not narrowed.
func needsRole() demand { return needsAct("", nil) }

// needsAct requires an act on the objects that needs finds in the request; nil: on any object.
func needsAct(act starling.Act, needs needsOf) demand {
	return demand{acts: []starling.Act{act}, needs: needs}
}

// needsSpecChange requires the rights for what the spec in the body creates or changes.
func needsSpecChange() demand {
	return demand{acts: []starling.Act{starling.ActChangeSpec, starling.ActChangeTargets}, needs: (*api).toApply}
}

// checkDemand rejects a route that declares no permission, or one that contradicts its role.
func (r route) checkDemand() error {
	switch d := r.demand; {
	case !d.public && !d.own && len(d.acts) == 0:
		return fmt.Errorf("route %s declares no permission", r.id)
	case d.public != (r.role == ""):
		return fmt.Errorf("route %s must either be public or have a role", r.id)
	}
	return nil
}

// decide is the one place where a caller is refused for lack of a right.
func (a *api) decide(t *starling.Token, needs ...rights.Need) error {
	v := rights.Decide(a.Access.Rules().Rules, t, needs...)
	if v.Allowed {
		return nil
	}
	return &Problem{
		Status: http.StatusForbidden, Kind: "forbidden", Detail: v.Why,
		Hint: "starling acl check ACT APP shows who has permission; an operator can grant it with a rule or a token",
	}
}

// mayAsk rejects callers who may not use a route on any object. It runs on the first server, before forwarding.
func (a *api) mayAsk(r route, t *starling.Token) (err error) {
	if r.demand.own {
		return nil
	}
	for _, act := range r.demand.acts {
		if err = a.decide(t, rights.Need{Act: act, Role: r.role}); err == nil {
			break
		}
	}
	return err
}

// mayDo authorizes a request on the server that handles it, because other servers' copies of the app may be stale.
func (a *api) mayDo(r route, c *call) error {
	d := r.demand
	if c.token == nil || d.needs == nil {
		return nil
	}
	needs, err := d.needs(a, c, d.acts[0])
	if err != nil {
		return err
	}
	return a.decide(c.token, needs...)
}

// errConcurrentChange means that an app or the rules changed between a write's authorization and its commit.
var errConcurrentChange = &starling.BusyError{What: "too many concurrent changes"}

const maxAuthorizeAttempts = 100 // authorization attempts per request

// withAuthorization wraps h with authorization, and retries both after a concurrent change.
func withAuthorization[I, O any](a *api, r route, h func(context.Context, *I) (*O, error)) func(context.Context, *I) (*O, error) {
	return func(ctx context.Context, in *I) (*O, error) {
		for range maxAuthorizeAttempts {
			c := callOf(ctx)
			if err := cmp.Or(c.permit.ended(), a.mayDo(r, &c)); err != nil {
				return nil, err
			}
			c.permit.serving(c)
			out, err := h(context.WithValue(ctx, callKey{}, c), in)
			if err == nil && r.method == http.MethodGet { // while it waited, the credential may have ended, or the name passed to another app
				err = c.permit.check()
			}
			if !errors.Is(err, errConcurrentChange) {
				return out, err
			}
		}
		return nil, errConcurrentChange
	}
}

// applyAuthorized applies a spec only to the revision against which it was authorized.
func (a *api) applyAuthorized(ctx context.Context, app starling.App, want conditions) (*starling.App, error) {
	c := callOf(ctx)
	pinned, err := a.pin(ctx, want, func() version {
		if now, ok := a.State.App(app.Name); ok {
			return appVersion(now)
		}
		return version{what: "app " + app.Name, tag: "0"}
	})
	switch {
	case err != nil:
		return nil, err
	case pinned != nil && c.judged != nil && *pinned != *c.judged:
		return nil, errConcurrentChange
	}
	applied, err := a.Deploy.ApplyApp(ctx, c.actor, app, cmp.Or(pinned, c.judged))
	return applied, retryIfStale(err)
}

// retryIfStale converts a stale-revision error to errConcurrentChange, so that the write is authorized again.
func retryIfStale(err error) error {
	if _, stale := errors.AsType[*starling.StaleError](err); stale {
		return errConcurrentChange
	}
	return err
}

// subject returns an app for permission checks; see privacy.Reader.Named.
func (a *api) subject(name string) rights.App { return privacy.For(a.State.View(), nil).Named(name) }

func byApp(needs func(rights.App) []rights.Need) needsOf {
	return func(a *api, c *call, _ starling.Act) ([]rights.Need, error) { return needs(a.subject(c.app)), nil }
}

func (a *api) onApp(c *call, act starling.Act) ([]rights.Need, error) {
	return []rights.Need{a.subject(c.app).To(act)}, nil
}

// onAppInBody decodes the app's name exactly as the handler will, including case-insensitive and duplicate keys.
func (a *api) onAppInBody(c *call, act starling.Act) ([]rights.Need, error) {
	var body struct {
		App string `json:"app"`
	}
	if json.Unmarshal(c.body, &body) != nil || body.App == "" {
		return nil, nil // an artifact for any app, or a body that the handler rejects
	}
	return []rights.Need{a.subject(body.App).To(act)}, nil
}

// toSubmit also requires the permission to approve if the submission ignores metrics, as resume does.
func (a *api) toSubmit(c *call, act starling.Act) ([]rights.Need, error) {
	needs, err := a.onAppInBody(c, act)
	var s starling.Submission
	if decode(c.body, &s) == nil && s.IgnoreMetrics != "" { // the handler rejects other bodies
		needs = append(needs, a.subject(s.App).To(starling.ActApprove))
	}
	return needs, err
}

func (a *api) onDeployment(c *call, act starling.Act) ([]rights.Need, error) {
	needs, err := a.toApprove(c, act)
	if err == nil {
		needs[0].Approving = nil
	}
	return needs, err
}

func (a *api) toApprove(c *call, act starling.Act) ([]rights.Need, error) {
	d, ok := a.State.Deployment(c.id)
	if !ok {
		return nil, noDeployment(c.id)
	}
	app := privacy.For(a.State.View(), nil).AppOf(d)
	app.Targets = append(app.Targets, d.Spec.Deploy.Targets)
	n := app.To(act)
	n.Approving = d
	if rights.ExcludesPusher(&d.Spec) {
		n.Pushers = rights.Pushers(d, a.State.View().RelatedApps(d), a.State.Deployments)
	}
	return []rights.Need{n}, nil
}

func (a *api) onRegion(_ *call, act starling.Act) ([]rights.Need, error) {
	return []rights.Need{{Act: act, On: &rights.Object{Regions: []string{a.State.Leader().Region}}}}, nil
}

// toMove also requires the permission in the new home region, whose workers will run the app's builds and hooks.
func (a *api) toMove(c *call, act starling.Act) ([]rights.Need, error) {
	var body moveBody
	err := decode(c.body, &body)
	n := a.subject(c.app).To(act)
	if n.On.Regions != nil && body.To != "" {
		n.On.Regions = append(n.On.Regions, starling.Clip(body.To, 80))
	}
	return []rights.Need{n}, err
}

func (a *api) toApply(c *call, _ starling.Act) ([]rights.Need, error) {
	var next starling.App
	if err := decode(c.body, &next); err != nil {
		return nil, err
	}
	next.Name = cmp.Or(c.app, next.Name)
	old := a.subject(next.Name)
	if err := a.unmask(&next); err != nil {
		return nil, err
	}
	fillDefaults(&next, c.body)
	if c.judged = &old.Spec.Revision; old.Spec.Home == "" {
		return append(rights.App{Spec: &next}.ToCreate(), a.toJoinFamily(c, &next)...), nil
	}
	return append(old.ToChange(&next), a.toJoinFamily(c, &next)...), nil
}
