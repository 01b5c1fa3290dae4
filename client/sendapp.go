package client

import (
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// sendApp repeats a request without TrafficAnalysis.ExplicitWait for a server up to 0.6.0, which refuses the field and always waits.
func sendApp(app starling.App, send func(starling.App) error) error {
	err := send(app)
	if e, ok := errors.AsType[*Error](err); ok && e.Field == "deploy.strategy.traffic.explicit_wait" {
		app.Deploy = app.Deploy.WithoutExplicitWait()
		return send(app)
	}
	return err
}
