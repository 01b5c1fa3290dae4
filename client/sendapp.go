package client

import "github.com/starlingdeploy/starling/pkg/starling"

// asWritten omits TrafficAnalysis.BriefWaits, which servers up to 0.6.0 refuse, and the defaults from which later ones derive it.
func asWritten(app starling.App) starling.App {
	if stored := app.Deploy.Strategy.Traffic; stored != nil {
		t := *stored
		if t.WaitsBriefly() {
			t.LowTraffic, t.Patience = "", 0
		}
		t.BriefWaits = false
		app.Deploy.Strategy.Traffic = &t
	}
	return app
}
