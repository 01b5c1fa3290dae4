package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type writtenRead struct {
	App    string `path:"app"`
	Before string `query:"before" maxLength:"128" doc:"A deployment ID. Machines that already run it search only earlier releases"`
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
}
