package client

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAppIsSentAgainWithoutAFieldThatTheServerLacks(t *testing.T) {
	for field, wantSent := range map[string]int{"deploy.strategy.traffic.explicit_wait": 2, "deploy.run": 1} {
		var app starling.App
		app.Deploy.Strategy.Traffic = &starling.TrafficAnalysis{ExplicitWait: true}
		sent, refusal := 0, &Error{Field: field}
		err := sendApp(app, func(app starling.App) error {
			if sent++; app.Deploy.Strategy.Traffic.ExplicitWait {
				return refusal
			}
			return nil
		})
		if sent != wantSent || errors.Is(err, refusal) != (wantSent == 1) || !app.Deploy.Strategy.Traffic.ExplicitWait {
			t.Errorf("%s: sent %d times: %v", field, sent, err)
		}
	}
}
