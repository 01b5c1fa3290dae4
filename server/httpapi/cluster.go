package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type regionPath struct {
	Region string `path:"region" doc:"Name of the region"`
}

type takeoverBody struct {
	Force bool `json:"force,omitempty" doc:"Take over even if the lost region is still reachable, or another region has seen more of its log"`
}

type textAnswer struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

func text(s string) *textAnswer { return &textAnswer{"text/plain; charset=utf-8", []byte(s + "\n")} }

func (a *api) registerCluster() {
	register(a, route{
		method: http.MethodGet, path: "/v1/regions", id: "list-regions", summary: "List all regions, as seen from this region",
		role: starling.ACLViewer, place: atLeader, observes: true,
		demand: needsRead(),
	}, func(ctx context.Context, in *listRead) (*answer[[]starling.RegionStatus], error) {
		index, err := a.block(ctx, in.Blocking)
		if err != nil {
			return nil, err
		}
		return &answer[[]starling.RegionStatus]{index, list(a.Status.RegionStatuses())}, nil
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/regions/{region}", id: "get-region", summary: "Show a region, as seen from this region",
		role: starling.ACLViewer, place: atLeader, observes: true,
		demand: needsRead(),
	}, func(_ context.Context, in *regionPath) (*answer[*starling.RegionDetail], error) {
		d, ok := a.Status.Region(in.Region)
		if !ok {
			return nil, fmt.Errorf("region %.80q: %w", in.Region, starling.ErrNotFound)
		}
		return &answer[*starling.RegionDetail]{a.State.Leader().Index, d}, nil
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/regions/{region}/takeover", id: "take-over-region",
		summary: "Make this region the home of a lost region's apps",
		role:    starling.ACLOperator, place: atLeader, body: takeoverBody{},
		demand: needsRole(),
	}, func(ctx context.Context, in *regionPath) (*answer[*starling.Takeover], error) {
		var body takeoverBody
		if err := decode(callOf(ctx).body, &body); err != nil {
			return nil, err
		}
		tk, err := a.Regions.TakeOver(ctx, callOf(ctx).actor, in.Region, body.Force)
		if err != nil {
			return nil, err
		}
		return &answer[*starling.Takeover]{a.State.Leader().Index, tk}, nil
	})
	register(a, route{
		method: http.MethodDelete, path: "/v1/regions/{region}", id: "remove-region",
		summary: "Remove a region that is gone, and revoke its tokens",
		role:    starling.ACLOperator, place: atLeader,
		demand: needsRole(),
	}, func(ctx context.Context, in *regionPath) (*answer[*starling.RemovedRegion], error) {
		removed, err := a.Regions.RemoveRegion(ctx, callOf(ctx).actor, in.Region)
		if err != nil {
			return nil, err
		}
		return &answer[*starling.RemovedRegion]{a.State.Leader().Index, removed}, nil
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/warnings", id: "list-warnings", summary: "List warnings for operators",
		role: starling.ACLViewer, place: atLeader, observes: true, regional: true,
		demand: needsRead(),
	}, func(ctx context.Context, in *listRead) (*answer[[]starling.Warning], error) {
		index, err := a.block(ctx, in.Blocking)
		if err != nil {
			return nil, err
		}
		return &answer[[]starling.Warning]{index, visible(ctx, a, a.Status.Warnings(), warnedApp)}, nil
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/events", id: "watch-events", summary: "Watch this region's events (server-sent events)",
		role:   starling.ACLViewer,
		demand: needsRead(),
	}, a.events)
	register(a, route{
		method: http.MethodGet, path: "/v1/metrics", id: "get-metrics", summary: "Read this server's metrics, in the Prometheus text format",
		role:   starling.ACLViewer,
		demand: needsRead(),
	}, func(context.Context, *none) (*huma.StreamResponse, error) {
		if a.Metrics == nil {
			return nil, fmt.Errorf("metrics: %w", starling.ErrNotFound)
		}
		return &huma.StreamResponse{Body: func(hctx huma.Context) {
			r, w := humago.Unwrap(hctx)
			a.Metrics.ServeHTTP(w, r)
		}}, nil
	})
}

// registerOpen adds what needs no token: for load balancers, and for finding the leader.
func (a *api) registerOpen() {
	register(a, route{
		method: http.MethodGet, path: "/v1/status/leader", id: "get-leader", summary: "Show this region's leader",
		demand: public(),
	}, func(context.Context, *none) (*answer[starling.LeaderStatus], error) {
		l := a.State.Leader()
		if peers, err := a.Operator.RaftPeers(); err == nil && len(peers) > 0 { // a server that has not joined yet still answers
			l.Level = slices.MinFunc(peers, func(a, b starling.RaftPeer) int { return a.Level - b.Level }).Level
		}
		return &answer[starling.LeaderStatus]{l.Index, l}, nil
	})
	register(a, route{
		method: http.MethodGet, path: "/healthz", id: "healthz", summary: "Check that this server is running",
		demand: public(),
	}, func(context.Context, *none) (*textAnswer, error) { return text("ok"), nil })
	register(a, route{
		method: http.MethodGet, path: "/readyz", id: "readyz", summary: "Check that this region has a leader and this server is ready",
		demand: public(),
	}, func(context.Context, *none) (*textAnswer, error) {
		if a.State.Leader().Name == "" {
			return nil, fmt.Errorf("the region has no leader: %w", starling.ErrUnavailable)
		}
		if a.Ready != nil {
			if err := a.Ready(); err != nil {
				return nil, err
			}
		}
		return text("ready"), nil
	})
}
