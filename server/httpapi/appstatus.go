package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/httpapi/applist"
)

type (
	appStatusRead struct {
		App      string `query:"app" doc:"Filter by app"`
		PageSize int    `query:"page_size" doc:"Return one page of 1 to 1000 apps, with totals. Those that need attention come first. Pages may be a second old for every 1000 apps"`
		Offset   int    `query:"offset" doc:"Skip this many apps"`
		Search   string `query:"search" doc:"Text to find in names, regions, commits and actors"`
		Show     string `query:"show" doc:"One of all, unhealthy, waiting, deploying, failed or attention"`
	}
	repositoryRead struct {
		App string `path:"app"`
		Ref string `query:"ref" doc:"A branch, tag or commit ID. Defaults to the app's branch"`
	}
	commitsRead struct {
		Deployments string `query:"deployments" doc:"Comma-separated list of up to 100 deployment IDs"`
	}
)

func (a *api) registerAppStatus() {
	register(a, route{
		method: http.MethodGet, path: "/v1/status/apps", id: "list-app-statuses", role: starling.ACLViewer,
		summary: "List each app's release, health and pending deployments",
		demand:  needsRead(),
	}, a.appStatuses)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/repository", id: "get-repository", role: starling.ACLDeployer, place: atApp,
		summary: "List the repository's branches, tags and latest commits",
		demand:  needsAct(starling.ActDeploy, (*api).onApp),
	}, a.repository)
	register(a, route{
		method: http.MethodGet, path: "/v1/commits", id: "list-commits", role: starling.ACLViewer,
		summary: "Get the subject and author of deployments' commits, omitting those that cannot be found",
		demand:  needsRead(),
	}, a.commits)
}

func (a *api) appStatuses(ctx context.Context, in *appStatusRead) (_ *answer[*starling.AppStatusList], err error) {
	var all *starling.AppStatusList
	q := applist.Query{Search: in.Search, Show: in.Show, Offset: in.Offset, Limit: in.PageSize}
	if err := q.Check(); err != nil {
		return nil, err
	}
	if in.PageSize == 0 || in.App != "" {
		all, err = a.Status.AppStatuses(ctx, in.App)
	} else {
		all, err = a.Status.RecentStatuses(ctx)
	}
	if err != nil {
		return nil, err
	}
	r := a.reader(ctx)
	deleted := slices.DeleteFunc(slices.Clone(all.Deleted), func(s starling.AppStatus) bool { return !r.MayReadReported(s.Name) })
	out := &starling.AppStatusList{Apps: visible(ctx, a, all.Apps, func(s starling.AppStatus) string { return s.Name }), Deleted: list(deleted), Unheard: all.Unheard}
	if q != (applist.Query{}) {
		out.Apps, out.Totals = q.Page(out.Apps)
	}
	return &answer[*starling.AppStatusList]{a.State.Leader().Index, out}, nil
}

func (a *api) repository(ctx context.Context, in *repositoryRead) (*answer[*starling.Repository], error) {
	if in.Ref != "" {
		if err := starling.CheckRef(in.Ref); err != nil {
			return nil, err
		}
	}
	found, err := a.Jobs.Repository(ctx, in.App, in.Ref)
	return &answer[*starling.Repository]{a.State.Leader().Index, found}, err
}

func (a *api) commits(ctx context.Context, in *commitsRead) (*answer[[]starling.Commit], error) {
	ids := strings.Split(in.Deployments, ",")
	if len(ids) > starling.MaxAskedCommits {
		return nil, starling.Invalidf("deployments", "%d deployments exceed the limit of %d", len(ids), starling.MaxAskedCommits)
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return a.onDeployments(ctx, id) != nil })
	return &answer[[]starling.Commit]{a.State.Leader().Index, list(a.Jobs.Commits(ctx, ids))}, nil
}

// listPage is a response with a list that a limit may have truncated.
type listPage[T any] struct {
	Index uint64 `header:"X-Starling-Index"`
	More  bool   `header:"X-Starling-More" doc:"Whether the list continues beyond the limit"`
	Body  []T
}
