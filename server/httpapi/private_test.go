package httpapi

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWarningsOfPushesAndNotificationsBelongToTheirApp(t *testing.T) {
	for kind, want := range map[starling.WarningKind]string{starling.WarningPush: "web", starling.WarningNotification: "web", starling.WarningSink: ""} {
		if got := warnedApp(starling.Warning{Kind: kind, Subject: "web"}); got != want {
			t.Errorf("%s: %q", kind, got)
		}
	}
}
