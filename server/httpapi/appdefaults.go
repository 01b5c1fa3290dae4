package httpapi

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// fillDefaults fills what a request has left out of an app. sent is the JSON from which app was decoded.
func fillDefaults(app *starling.App, sent []byte) {
	var stated struct {
		Deploy struct {
			Strategy struct {
				AutoRevert    *bool `json:"auto_revert"`
				AwaitVisitors *bool `json:"await_visitors"`
				Traffic       struct {
					Watch *string `json:"watch"`
				} `json:"traffic"`
			} `json:"strategy"`
		} `json:"deploy"`
	}
	_ = json.Unmarshal(sent, &stated) // it fails only for an empty body, which states nothing
	s := stated.Deploy.Strategy
	if s.AutoRevert == nil {
		app.Deploy.Strategy.AutoRevert = true
	}
	app.Deploy.Strategy.DisableStated(s.AwaitVisitors, s.Traffic.Watch != nil)
	app.Complete()
	app.Deploy.Targets = starling.CommonTargets(app.Deploy.Targets) // as servers keep it
}

// specIn returns the app of a request for a plan, as JSON.
func specIn(body []byte) []byte {
	var request struct {
		Spec json.RawMessage `json:"spec"`
	}
	_ = json.Unmarshal(body, &request) // it has been decoded before
	return request.Spec
}
