package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

type (
	rulesBody struct {
		Rules []starling.Rule `json:"rules" doc:"The complete set of rules; existing rules that are omitted are removed"`
	}
	rulesWrite struct {
		Conditional
		IfRevision string `query:"if_revision" doc:"Alternative to If-Match: the current revision of the rules"`
	}
	allowedRead struct {
		App        string `query:"app" doc:"App to list the allowed operations for"`
		Deployment string `query:"deployment" doc:"Deployment to list the allowed operations for, instead of an app"`
	}
	emergencyBody struct {
		Reason string          `json:"reason" doc:"Why the deployment cannot wait for approval; kept on record"`
		Plan   starling.Digest `json:"plan,omitzero" doc:"Hash of the reviewed plan"`
	}
)

func (a *api) registerRights() {
	register(a, route{
		method: http.MethodGet, path: "/v1/acl/rules", id: "get-rules", summary: "Show the permission rules",
		role: starling.ACLOperator, place: atLeader,
		demand: needsRole(),
	}, func(ctx context.Context, _ *Conditional) (out *tagged[starling.RuleSet], err error) {
		out = a.taggedRules()
		out.Status, err = callOf(ctx).conditions.toRead(rulesVersion(out.Body))
		return out, err
	})
	register(a, route{
		method: http.MethodPut, path: "/v1/acl/rules", id: "apply-rules", summary: "Replace the rules, in all regions",
		role: starling.ACLOperator, place: atLeader, body: rulesBody{},
		demand: needsRole(),
	}, a.applyRules)
	register(a, route{
		method: http.MethodPost, path: "/v1/acl/check", id: "check-rights", summary: "Show who has a permission, and why",
		role: starling.ACLViewer, place: atLeader, body: starling.RightsQuery{}, reads: true,
		demand: needsRead(),
	}, a.checkRights)
	register(a, route{
		method: http.MethodGet, path: "/v1/acl/allowed", id: "list-allowed", summary: "List the IDs of the operations that the caller may perform on an app or a deployment",
		role:   starling.ACLViewer,
		demand: needsRead(),
	}, a.listAllowed)
	register(a, route{
		method: http.MethodPost, path: "/v1/deployments/{id}/emergency", id: "emergency-deployment",
		summary: "Let a deployment roll out without its pending approvals",
		role:    starling.ACLOperator, place: atDeployment, body: emergencyBody{},
		demand: needsAct(starling.ActEmergency, (*api).onDeployment),
	}, a.emergency)
}

// rulesVersion includes the stamp in the version, because two regions may assign the same revision.
func rulesVersion(set *starling.RuleSet) version {
	return versionOf("the rule set", set.Revision, set.RulesStamp)
}

func (a *api) taggedRules() *tagged[starling.RuleSet] {
	index, set := a.State.Leader().Index, a.Access.Rules()
	return &tagged[starling.RuleSet]{http.StatusOK, index, rulesVersion(set).etag(), set}
}

func (a *api) applyRules(ctx context.Context, in *rulesWrite) (*tagged[starling.RuleSet], error) {
	c := callOf(ctx)
	var body rulesBody
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	if body.Rules == nil {
		return nil, starling.Invalidf("rules", "is missing: to remove all rules, send an empty list")
	}
	conditions, err := c.conditions.orRevision(in.IfRevision)
	if err == nil {
		err = starling.CheckRules(body.Rules)
	}
	if err != nil {
		return nil, err
	}
	if c.token != nil && rights.Role(body.Rules, c.token) != starling.ACLOperator {
		return nil, starling.Advise(fmt.Errorf("%w: under these rules %s would no longer be an operator", starling.ErrConflict, c.actor),
			"have them applied by someone who remains an operator, or use an operator token")
	}
	revision, err := a.pin(ctx, conditions, func() version { return rulesVersion(a.Access.Rules()) })
	if err == nil {
		err = retryIfStale(a.Access.ApplyRules(ctx, c.actor, body.Rules, revision))
	}
	return a.taggedRules(), err
}

func (a *api) checkRights(ctx context.Context, _ *none) (*answer[starling.RightsAnswer], error) {
	c := callOf(ctx)
	var q starling.RightsQuery
	if err := decode(c.body, &q); err != nil {
		return nil, err
	}
	needs, err := a.queried(&q)
	if err != nil {
		return nil, err
	}
	var tokens []*starling.Token
	if c.token != nil {
		err = a.decide(c.token, rights.Need{Role: starling.ACLOperator, For: "to check a token's permissions"})
	}
	if err == nil {
		tokens = slices.DeleteFunc(a.Access.Tokens(), func(t *starling.Token) bool {
			return t.Person != nil || t.Revoked || !t.ExpiresAt.IsZero() && !time.Now().Before(t.ExpiresAt)
		})
	}
	who := c.token
	switch i := slices.IndexFunc(tokens, func(t *starling.Token) bool { return t.ID == q.Token }); {
	case q.Person != nil && q.Token != "":
		return nil, starling.Invalidf("token", "cannot be combined with a person: specify only one")
	case q.Person != nil:
		who = &starling.Token{Person: q.Person}
	case q.Token == "":
	case err != nil:
		return nil, err
	case i < 0:
		return nil, starling.Advise(fmt.Errorf("active token %.80q: %w", q.Token, starling.ErrNotFound), "starling acl token list shows the IDs")
	default:
		who = tokens[i]
	}
	rules := a.Access.Rules().Rules
	v := starling.Verdict{Who: c.actor, Allowed: true, Why: "this server runs without tokens"}
	if who != nil {
		v = rights.Decide(rules, who, needs...)
	}
	return &answer[starling.RightsAnswer]{a.State.Leader().Index, starling.RightsAnswer{Verdict: v, Holders: rights.Holders(rules, tokens, needs...)}}, nil
}

// queried returns the permissions required for the action in q.
func (a *api) queried(q *starling.RightsQuery) ([]rights.Need, error) {
	if err := q.Act.Check("act"); err != nil {
		return nil, err
	}
	c := &call{app: q.App, id: q.Deployment}
	switch _, known := a.State.App(q.App); {
	case q.App != "" && q.Deployment != "", q.Region != "" && q.App+q.Deployment != "":
		return nil, starling.Invalidf("app", "specify only one of app, deployment and region: an app's regions come from its targets")
	case q.Deployment != "" && q.Act == starling.ActApprove:
		return a.toApprove(c, q.Act)
	case q.Deployment != "":
		return a.onDeployment(c, q.Act)
	case q.App == "":
		return []rights.Need{{Act: q.Act, On: &rights.Object{Regions: strings.Fields(starling.Clip(q.Region, 80))}}}, nil
	case !known:
		return nil, noApp(q.App)
	}
	app := a.subject(q.App)
	n := app.To(q.Act)
	switch q.Act {
	case starling.ActRun:
		return app.ToRun(), nil
	case starling.ActApprove:
		n.Approving = &starling.Deployment{App: q.App, Spec: *app.Spec}
	}
	return []rights.Need{n}, nil
}

func (a *api) listAllowed(ctx context.Context, in *allowedRead) (*answer[[]string], error) {
	c := callOf(ctx)
	c.app, c.id = in.App, in.Deployment
	if (c.app == "") == (c.id == "") {
		return nil, starling.Invalidf("app", "specify either an app or a deployment")
	}
	under := "/v1/apps/{app}/"
	if c.id != "" {
		under = "/v1/deployments/{id}/"
	}
	names := []string{}
	for _, r := range a.routes {
		if r.id == "check-app" { // its required permissions depend on the spec
			continue
		}
		if strings.HasPrefix(r.path, under) && (c.token == nil || a.mayAsk(r, c.token) == nil && a.mayDo(r, &c) == nil) {
			names = append(names, r.id)
		}
	}
	slices.Sort(names)
	return &answer[[]string]{a.State.Leader().Index, names}, nil
}

func (a *api) emergency(ctx context.Context, in *planRead) (*answer[deploymentDoc], error) {
	c := callOf(ctx)
	var body emergencyBody
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	if strings.TrimSpace(body.Reason) == "" || len(body.Reason) > starling.MaxReasonBytes || strings.ContainsFunc(body.Reason, unicode.IsControl) {
		return nil, starling.Invalidf("reason", "explain the emergency in one line of at most %d bytes", starling.MaxReasonBytes)
	}
	d, err := a.Deploy.Emergency(ctx, c.actor, in.ID, body.Plan, body.Reason)
	if err != nil {
		return nil, err
	}
	a.Logger.Warn("emergency: deployment is rolling out without its approvals", "deployment", d.ID, "app", d.App, "actor", c.actor, "reason", body.Reason)
	return &answer[deploymentDoc]{a.State.Leader().Index, document(a.Deploy.WithImage(d))}, nil
}
