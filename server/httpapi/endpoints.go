package httpapi

import (
	"context"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type endpointRead struct {
	App     string `path:"app" doc:"Name of the app"`
	Index   uint64 `query:"index" doc:"Block until the list differs from the one with this X-Starling-Index"`
	Wait    string `query:"wait" doc:"Maximum time to block. Defaults to 30s; at most 60s"`
	Region  string `query:"region" doc:"Filter machines by region. Defaults to all regions"`
	Process string `query:"process" doc:"Filter by process, for apps with several processes"`
	Port    string `query:"port" doc:"Return the port with this name instead of $PORT; machines without it are omitted"`
	Format  string `query:"format" doc:"Set to http_sd for the service discovery format read by Prometheus and others. Defaults to a list of endpoints"`
}

// endpointAnswer is a response with either endpoints or Prometheus target groups.
type endpointAnswer struct {
	Index  uint64 `header:"X-Starling-Index"`
	Silent string `header:"X-Starling-Silent" doc:"Regions that have never responded to this server; their machines are missing from the list"`
	Lost   string `header:"X-Starling-Lost" doc:"Regions that were taken over and have not returned; their machines are missing from the list"`
	Body   any
}

// targetGroup is an entry of Prometheus' http_sd_config.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

func (a *api) registerEndpoints() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/endpoints", id: "list-endpoints",
		summary: "List an app's addresses and ports in all regions, for each machine and process", role: starling.ACLViewer,
		demand: needsInspect((*api).onApp),
	}, a.listEndpoints)
}

func (a *api) listEndpoints(ctx context.Context, in *endpointRead) (*endpointAnswer, error) {
	if in.Format != "" && in.Format != "http_sd" {
		return nil, starling.WithHint("format", "use http_sd, or omit it for a list of endpoints", "%.40q is not a known format", in.Format)
	}
	wait, err := (&Blocking{Wait: in.Wait}).wait()
	if err != nil {
		return nil, err
	}
	if in.Index == 0 {
		wait = 0
	}
	all, err := a.AppIO.Endpoints(ctx, in.App, in.Region, in.Index, wait)
	if err != nil {
		return nil, err
	}
	out := &endpointAnswer{Index: all.Index, Silent: strings.Join(all.Silent, ","), Lost: strings.Join(all.Lost, ",")}
	if in.Process != "" {
		all.List = slices.DeleteFunc(slices.Clone(all.List), func(e starling.Endpoint) bool { return e.Process != in.Process })
	}
	if in.Format != "" { // a scrape target must always be the same process
		var copies []starling.Endpoint
		for _, e := range all.List {
			copies = append(copies, e.EachCopy()...)
		}
		all.List = copies
	}
	some := withPort(all.List, in.Port)
	if out.Body = some; in.Format != "" {
		out.Body = targetGroups(in.App, some)
	}
	return out, nil
}

// withPort returns the endpoints that have the named port, with it in place of the default port.
func withPort(all []starling.Endpoint, name string) []starling.Endpoint {
	if name == "" {
		return list(all)
	}
	out := []starling.Endpoint{}
	for _, e := range all {
		if e.Port = e.Ports[name]; e.Port != 0 {
			out = append(out, e)
		}
	}
	return out
}

// targetGroups makes a group of each endpoint, since each has labels of its own.
func targetGroups(app string, all []starling.Endpoint) []targetGroup {
	out := make([]targetGroup, len(all))
	for i := range all {
		e := &all[i]
		out[i] = targetGroup{[]string{net.JoinHostPort(e.Address, strconv.Itoa(e.Port))}, map[string]string{
			"__meta_starling_app": app, "__meta_starling_machine": e.Machine, "__meta_starling_region": e.Region, "__meta_starling_zone": e.Zone,
			"__meta_starling_health": string(e.Health), "__meta_starling_release": e.Release,
		}}
		if e.Process != "" {
			out[i].Labels["__meta_starling_process"] = e.Process
		}
		if len(e.Copies) > 0 {
			out[i].Labels["__meta_starling_copy"] = strconv.Itoa(e.Copies[0].Copy)
		}
		for _, name := range slices.Sorted(maps.Keys(e.Ports)) {
			out[i].Labels["__meta_starling_port_"+name] = strconv.Itoa(e.Ports[name])
		}
	}
	return out
}
