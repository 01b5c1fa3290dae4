package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// answer is a body with the index that it shows.
type answer[T any] struct {
	Index uint64 `header:"X-Starling-Index"`
	Body  T
}

// tagged is an answer with an entity tag, to be sent as If-Match or If-None-Match.
type tagged[T any] struct {
	Status int
	Index  uint64 `header:"X-Starling-Index"`
	ETag   string `header:"ETag"`
	Body   *T
}

func appVersion(app *starling.App) version {
	return versionOf("app "+app.Name, app.Revision, app.Masked().Upkeep)
}

func tag(status int, index uint64, app *starling.App) *tagged[starling.App] {
	return &tagged[starling.App]{status, index, appVersion(app).etag(), app.Masked()}
}

// created is an answer whose status tells new from known.
type created[T any] struct {
	Status   int
	Location string `header:"Location"`
	Body     T
}

// secret is an answer that is shown this once, and must be kept by nobody on the way.
type secret[T any] struct {
	CacheControl string `header:"Cache-Control"`
	Body         T
}

type (
	appRead struct {
		App string `path:"app"`
		Blocking
		Stale
		Consistent
	}
	specRead struct {
		App string `path:"app"`
		Blocking
		Stale
		Consistent
		Conditional
	}
	listRead struct {
		Blocking
	}
	appList struct {
		Blocking
		Consistent
	}
	appWrite struct {
		App string `path:"app"`
		Conditional
		IfRevision string `query:"if_revision" doc:"Alternative to If-Match: the app's current revision, or 0 to require that the app does not exist"`
	}
	newAppWrite struct {
		Conditional
		IfRevision string `query:"if_revision" doc:"Alternative to If-Match: the app's current revision, or 0 to require that the app does not exist"`
	}
	appOrder struct {
		App string `path:"app"`
		Key string `header:"Idempotency-Key" doc:"Makes the request safe to retry; at most 128 bytes"`
	}
)

type rollbackBody struct {
	To        uint64 `json:"to,omitempty" doc:"Release number, or the sequence number of its generation; 0 selects the release before the current one"`
	SkipHooks bool   `json:"skip_hooks,omitempty" doc:"Skip all of the release's hooks, on both workers and machines"`
	AtOnce    bool   `json:"at_once,omitempty" doc:"Ignore max_unavailable and deregister_delay, and switch all machines together"`

	Secrets starling.RollbackSecrets `json:"secrets,omitempty" doc:"current keeps the current values of secrets, and release restores those of that release. Required if it would bring back a replaced value"`
}

func (a *api) registerApps() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps", id: "list-apps", summary: "List apps", role: starling.ACLViewer, consistent: true,
		demand: needsRead(),
	}, a.listApps)
	register(a, route{
		method: http.MethodPost, path: "/v1/apps", id: "create-app", summary: "Create or change an app",
		role: starling.ACLDeployer, place: atApplied, body: starling.App{},
		demand: needsSpecChange(),
	}, a.createApp)
	register(a, route{
		method: http.MethodPut, path: "/v1/apps", id: "put-app", summary: "Create or change an app",
		role: starling.ACLDeployer, place: atApplied, body: starling.App{},
		demand: needsSpecChange(),
	}, a.createApp)
	register(a, route{
		method: http.MethodPut, path: "/v1/apps/{app}", id: "apply-app", summary: "Create or change an app",
		role: starling.ACLDeployer, place: atApplied, body: starling.App{},
		demand: needsSpecChange(),
	}, a.applyApp)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}", id: "get-app", summary: "Show an app",
		role: starling.ACLViewer, place: atApp, consistent: true,
		demand: needsInspect((*api).onLiveApp),
	}, a.getApp)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/releases", id: "list-releases", summary: "List an app's releases, newest first",
		role: starling.ACLViewer, place: atApp, consistent: true,
		demand: needsInspect((*api).onApp),
	}, a.listReleases)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/goal", id: "get-goal", summary: "Show the release that an app's machines should run",
		role: starling.ACLViewer, place: atApp, consistent: true,
		demand: needsInspect((*api).onApp),
	}, a.getGoal)
	a.registerEndpoints()
	a.registerIngress()
	a.registerWrittenFiles()
	a.registerEnvironments()
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/rollback", id: "rollback-app", summary: "Deploy an earlier release again",
		role: starling.ACLDeployer, place: atApp, body: rollbackBody{}, keyed: true,
		demand: needsAct(starling.ActDeploy, byApp(rights.App.ToRollBack)),
	}, a.rollback)
	for order, summary := range map[starling.Order]string{
		starling.OrderRestart: "Restart an app on all machines, in waves",
		starling.OrderStop:    "Stop an app on all machines, in waves, until it is started or deployed",
		starling.OrderStart:   "Start a stopped app, in waves",
		starling.OrderDelete:  "Remove an app from all its machines, in waves, and then delete it",
	} {
		demand := needsAct(starling.ActDeploy, (*api).onApp)
		if order == starling.OrderDelete {
			demand = needsAct(starling.ActOperate, byApp(rights.App.ToDelete))
		}
		register(a, route{
			method: http.MethodPost, path: "/v1/apps/{app}/" + string(order), id: string(order) + "-app", summary: summary,
			role: starling.ACLDeployer, place: atApp, body: starling.OrderOptions{}, keyed: true,
			demand: demand,
		}, func(ctx context.Context, in *appOrder) (*created[deploymentDoc], error) {
			return a.order(ctx, in, order)
		})
	}
}

func (a *api) order(ctx context.Context, in *appOrder, order starling.Order) (*created[deploymentDoc], error) {
	c := callOf(ctx)
	var o starling.OrderOptions
	if err := errors.Join(decode(c.body, &o), checkKey(in.Key), o.Check(order)); err != nil {
		return nil, err
	}
	d, isNew, err := a.Deploy.Order(ctx, c.actor, in.App, order, o, in.Key, c.from)
	if err == nil && !isNew { // the key may be that of an earlier app's deletion
		err = a.onDeployments(ctx, d.ID)
	}
	if err != nil {
		return nil, err
	}
	return a.submitted(ctx, d, isNew), nil
}

func (a *api) listApps(ctx context.Context, in *appList) (*answer[[]*starling.App], error) {
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	all := []*starling.App{}
	for _, app := range visible(ctx, a, a.State.Apps(), func(app *starling.App) string { return app.Name }) {
		all = append(all, app.Masked())
	}
	return &answer[[]*starling.App]{index, all}, nil
}

func (a *api) getApp(ctx context.Context, in *specRead) (*tagged[starling.App], error) {
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	app, ok := a.State.App(in.App)
	if !ok {
		return nil, noApp(in.App)
	}
	status, err := callOf(ctx).conditions.toRead(appVersion(app))
	return tag(status, index, app), err
}

func noApp(name string) error { return fmt.Errorf("app %.80q: %w", name, starling.ErrNotFound) }

func (a *api) listReleases(ctx context.Context, in *releasesRead) (*answer[[]starling.ReleaseStatus], error) {
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	if _, ok := a.State.App(in.App); !ok {
		return nil, noApp(in.App)
	}
	if in.Readiness {
		all, err := a.Status.Readiness(ctx, in.App)
		return &answer[[]starling.ReleaseStatus]{index, list(all)}, err
	}
	all := []starling.ReleaseStatus{}
	for _, r := range a.Status.Releases(in.App) {
		all = append(all, starling.ReleaseStatus{Release: *r, Number: r.Generation.Number()})
	}
	return &answer[[]starling.ReleaseStatus]{index, all}, nil
}

// getGoal shows the goal in force. One without an artifact says that nothing is to run.
func (a *api) getGoal(ctx context.Context, in *appRead) (*answer[*starling.Goal], error) {
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	goal, ok := a.State.Goal(in.App)
	if !ok {
		return nil, fmt.Errorf("goal of app %.80q: %w", in.App, starling.ErrNotFound)
	}
	return &answer[*starling.Goal]{index, goal}, nil
}

func (a *api) createApp(ctx context.Context, in *newAppWrite) (*tagged[starling.App], error) {
	return a.apply(ctx, "", in.IfRevision)
}

func (a *api) applyApp(ctx context.Context, in *appWrite) (*tagged[starling.App], error) {
	return a.apply(ctx, in.App, in.IfRevision)
}

// unmask puts back what was masked when the spec was shown, for callers that change and return it.
func (a *api) unmask(app *starling.App) (err error) {
	known := ""
	if now, ok := a.State.App(app.Name); ok {
		known = now.Source.Git
	}
	app.Source.Git, err = starling.UnmaskURL(app.Source.Git, known)
	if app.Masked() != app { // unchanged credentials are no change of the spec
		app.Source.Git = a.Secrets.StoredSource(app.Name, app.Source.Git)
	}
	return err
}

// readApp reads, completes and checks an app. name, when set, is the one in the path.
func (a *api) readApp(body []byte, name string) (app starling.App, err error) {
	if err := decode(body, &app); err != nil {
		return app, err
	}
	switch {
	case app.Name == "":
		app.Name = name
	case name != "" && name != app.Name:
		return app, starling.Invalidf("name", "is %.80q, but the path says %.80q", app.Name, name)
	}
	if err := a.unmask(&app); err != nil {
		return app, err
	}
	app.Revision = 0 // the state machine's to give
	fillDefaults(&app, body)
	err = app.Admit()
	return app, err
}

func (a *api) apply(ctx context.Context, name, ifRevision string) (*tagged[starling.App], error) {
	c := callOf(ctx)
	if err := a.checkReplacement(c.body, name, c.conditions.given() || ifRevision != ""); err != nil {
		return nil, err
	}
	app, err := a.readApp(c.body, name)
	if err != nil {
		return nil, err
	}
	conditions, err := c.conditions.orRevision(ifRevision)
	if err != nil {
		return nil, err
	}
	applied, err := a.applyAuthorized(ctx, app, conditions)
	if err != nil {
		return nil, err
	}
	status := http.StatusOK // also for a new one, as callers without this condition rely on
	if conditions.noneMatch != nil && conditions.noneMatch.star {
		status = http.StatusCreated
	}
	return tag(status, a.State.Leader().Index, applied), nil
}

// checkReplacement refuses a body that says nothing, as the failed half of a pipe sends it: it would
// put an app without source, build and targets in place of the one that there is.
func (a *api) checkReplacement(body []byte, name string, conditional bool) error {
	const hint = "send the whole app, as returned by GET /v1/apps/NAME: omitted fields are reset to their defaults"
	switch said := string(bytes.Join(bytes.Fields(body), nil)); said {
	case "", "null":
		return starling.WithHint("body", hint, "is empty: the app was not changed")
	case "{}":
		if _, ok := a.State.App(name); ok && !conditional {
			return starling.WithHint("body", hint+"; to reset everything to defaults, send the app's revision in If-Match", "has no fields, but app %s already has a spec: it was not changed", name)
		}
	}
	return nil
}

func (a *api) rollback(ctx context.Context, in *appOrder) (*created[deploymentDoc], error) {
	c := callOf(ctx)
	var body rollbackBody
	if err := errors.Join(decode(c.body, &body), checkKey(in.Key)); err != nil {
		return nil, err
	}
	d, isNew, err := a.Deploy.Rollback(ctx, c.actor, in.App, starling.RollbackOptions(body), in.Key, c.from)
	if err != nil {
		return nil, err
	}
	return a.submitted(ctx, d, isNew), nil
}

// list makes an empty list of none, so that JSON shows [] and not null.
func list[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}
