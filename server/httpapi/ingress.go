package httpapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
	"github.com/starlingdeploy/starling/server/ingress"
)

type ingressRead struct {
	Format string `query:"format" doc:"Set to traefik for Traefik's HTTP provider. Defaults to a list of routes without endpoints"`
	Region string `query:"region" doc:"Use only the machines of this region. Defaults to all regions"`
	App    string `query:"app" doc:"Only the routes of this app"`
}

type ingressAnswer struct{ Body any }

type routeList struct {
	Routes []starling.IngressRoute `json:"routes" nullable:"false"`
}

// The leader answers, because a server that is catching up would omit routes.
func (a *api) registerIngress() {
	register(a, route{
		method: http.MethodGet, path: "/v1/ingress", id: "get-ingress", summary: "List the apps' host names, or configure an ingress for them",
		role: starling.ACLViewer, place: atLeader, demand: demand{acts: []starling.Act{starling.ActReadRoutes, starling.ActRead}},
	}, a.getIngress)
}

func (a *api) getIngress(ctx context.Context, in *ingressRead) (*ingressAnswer, error) {
	if in.Format != "" && in.Format != "traefik" {
		return nil, starling.WithHint("format", "use traefik, or omit it for a list of routes", "%.40q is not a known format", in.Format)
	}
	apps, hidden := a.State.Apps(), a.routesHiddenFrom(ctx)
	claims := ingress.ClaimsOf(apps)
	routes := claims.Routes(slices.DeleteFunc(slices.Clone(apps), func(app *starling.App) bool {
		return len(app.HostsAt) == 0 || in.App != "" && app.Name != in.App || hidden(app.Name)
	}))
	if in.Format == "" {
		return &ingressAnswer{routeList{list(routes)}}, nil
	}
	addresses, err := a.AppIO.IngressAddresses(ctx, in.Region)
	if err != nil {
		return nil, err
	}
	if c := callOf(ctx); in.App == "" {
		a.AppIO.NoteIngressPoll(c.actor + " at " + c.from.Addr)
	}
	return &ingressAnswer{ingress.Traefik(claims, routes, addresses)}, nil
}

// routesHiddenFrom is hiddenFrom for routes. A token with read-routes gets those of the apps that it selects, private or not.
func (a *api) routesHiddenFrom(ctx context.Context) func(app string) bool {
	t := callOf(ctx).token
	if t == nil || !t.ReadsRoutes() {
		return a.hiddenFrom(ctx)
	}
	rules, apps := a.Access.Rules().Rules, a.reader(ctx)
	return func(app string) bool {
		return !rights.Decide(rules, t, apps.Named(app).To(starling.ActReadRoutes)).Allowed
	}
}
