package httpapi

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAFailedReleaseIsRevertedUnlessTheRequestSaysOtherwise(t *testing.T) {
	for body, want := range map[string]bool{
		`{}`: true, `{"deploy":{"strategy":{"waves":["100%"]}}}`: true, `{"deploy":{"strategy":{"auto_revert":null}}}`: true,
		`{"deploy":{"strategy":{"auto_revert":false}}}`: false,
	} {
		var app starling.App
		if err := decode([]byte(body), &app); err != nil {
			t.Fatal(err)
		}
		if fillDefaults(&app, specIn([]byte(`{"spec":`+body+`}`))); app.Deploy.Strategy.AutoRevert != want {
			t.Errorf("%s: auto_revert is %t", body, !want)
		}
	}
}

func TestStatedZerosTurnProtectionsOff(t *testing.T) {
	for strategy, want := range map[string]string{
		`{}`: "true 2m0s", `{"await_visitors":false}`: "false 2m0s", `{"traffic":{"watch":"0s"}}`: "true 0s", `{"traffic":{"watch":null}}`: "true 2m0s",
	} {
		var app starling.App
		body := []byte(`{"deploy":{"run":["a"],"switch":"proxy","proxy":{"protocol":"http"},"strategy":` + strategy + `}}`)
		if err := decode(body, &app); err != nil {
			t.Fatal(err)
		}
		fillDefaults(&app, body)
		if got := fmt.Sprint(app.Deploy.Strategy.AwaitVisitors, app.Deploy.Strategy.Traffic.Watch); got != want {
			t.Errorf("%s: got %s, want %s", strategy, got, want)
		}
	}
}
