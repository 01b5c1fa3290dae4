package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type (
	artifactRemoval struct {
		Digest starling.Digest `path:"digest"`
		Force  bool            `query:"force" doc:"If true, delete the artifact even if a rollback could return to it; the releases that use it are also deleted"`
	}
	quotaChange struct {
		App    string `path:"app"`
		DryRun bool   `query:"dry_run" doc:"If true, only report what would be deleted"`
	}
	roomOf struct {
		App string `path:"app"`
	}
	moveBody struct {
		To string `json:"to" doc:"The app's new home region"`
	}
)

// registerRoom registers the routes that free capacity: artifact deletion, quotas and app moves.
func (a *api) registerRoom() {
	register(a, route{
		method: http.MethodDelete, path: "/v1/artifacts/{digest}", id: "delete-artifact", summary: "Delete an artifact from all regions and their caches",
		role: starling.ACLOperator, place: atArtifact, status: http.StatusNoContent,
		demand: needsRole(),
	}, func(ctx context.Context, in *artifactRemoval) (*none, error) {
		return nothing(a.Artifacts.DeleteArtifact(ctx, callOf(ctx).actor, in.Digest, in.Force))
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/quota", id: "get-quota", summary: "Show an app's quota, what it uses, and what is about to be deleted",
		role: starling.ACLViewer, place: atApp,
		demand: needsInspect((*api).onApp),
	}, func(ctx context.Context, in *roomOf) (*answer[*starling.Retention], error) {
		r, err := a.Deploy.Retention(in.App, nil)
		return &answer[*starling.Retention]{a.State.Leader().Index, a.visibleRetention(ctx, r)}, err
	})
	register(a, route{
		method: http.MethodPut, path: "/v1/apps/{app}/quota", id: "set-quota", summary: "Replace an app's quota, and list what that deletes",
		role: starling.ACLOperator, place: atApp, body: starling.Quota{}, keyed: true,
		demand: needsAct(starling.ActOperate, (*api).onApp),
	}, a.setQuota)
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/move", id: "move-app", summary: "Start moving an app to another home region",
		role: starling.ACLOperator, place: atApp, body: moveBody{}, status: http.StatusAccepted, keyed: true,
		demand: needsAct(starling.ActOperate, (*api).toMove),
	}, func(ctx context.Context, in *roomOf) (*none, error) {
		var body moveBody
		if err := decode(callOf(ctx).body, &body); err != nil {
			return nil, err
		}
		if body.To == "" {
			return nil, starling.Invalidf("to", "is missing")
		}
		return nothing(a.Regions.MoveApp(ctx, callOf(ctx).actor, in.App, body.To))
	})
}

func (a *api) setQuota(ctx context.Context, in *quotaChange) (*answer[*starling.Retention], error) {
	var q starling.Quota
	if err := decode(callOf(ctx).body, &q); err != nil {
		return nil, err
	}
	if err := q.Check(); err != nil {
		return nil, err
	}
	r, err := a.Deploy.Retention(in.App, &q)
	if err == nil && !in.DryRun {
		err = a.Deploy.SetQuota(ctx, callOf(ctx).actor, in.App, q)
	}
	return &answer[*starling.Retention]{a.State.Leader().Index, a.visibleRetention(ctx, r)}, err
}

// ownerOf returns the app that owns an artifact, or "". That app's home region has the latest state on whether the
// artifact is in use.
func (a *api) ownerOf(digest string) string {
	d, err := starling.ParseDigest(digest)
	if art, ok := a.Artifacts.Artifact(d); err == nil && ok {
		if _, ok := a.State.App(art.App); ok {
			return art.App
		}
	}
	return ""
}
