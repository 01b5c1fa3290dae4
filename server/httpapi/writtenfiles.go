package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

type writtenRead struct {
	App    string `path:"app"`
	Before string `query:"before" maxLength:"128" doc:"A deployment ID. Machines that already run it search only earlier releases"`
}

type cleanOrder struct {
	App    string `path:"app"`
	Region string `query:"region" doc:"Only the machines of this region"`
	Node   string `query:"node" doc:"Only this machine, which need not be a target any more"`
}

func (a *api) registerWrittenFiles() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/written-files", id: "list-written-files",
		summary: "List files that the running or an earlier release has written beside its code, on up to four machines of each region",
		role:    starling.ACLViewer, demand: needsInspect((*api).onApp),
	}, func(ctx context.Context, in *writtenRead) (*answer[[]starling.WrittenFiles], error) {
		all, err := a.AppIO.WrittenFiles(ctx, in.App, in.Before)
		return &answer[[]starling.WrittenFiles]{a.State.Leader().Index, all}, err
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/clean", id: "clean-app",
		summary: "Delete the files that removed releases had written beside their code, on up to 256 machines of each region",
		role:    starling.ACLDeployer, place: atApp, demand: needsAct(starling.ActOperate, byApp(rights.App.ToDelete)),
	}, func(ctx context.Context, in *cleanOrder) (*answer[*starling.Cleaning], error) {
		result, err := a.AppIO.Clean(ctx, in.App, in.Region, in.Node)
		return &answer[*starling.Cleaning]{a.State.Leader().Index, result}, err
	})
}
