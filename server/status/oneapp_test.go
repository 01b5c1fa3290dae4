package status_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestOneAppAmongManyHasTheStatusThatTheListShows(t *testing.T) {
	b := newTwoReleases(t)
	for i := range 40 {
		b.App(fmt.Sprint("x", i), nil)
	}
	sick := running(b.Bench, "m0", "d2", starling.MachineActivating)
	sick.Generation, sick.Ailing = b.Deployment("d2").Generation, true
	b.Say(b.term, sick)
	one, err := b.Server.Status.AppStatuses(t.Context(), "web")
	if err != nil || one.Apps[0].Condition != starling.ConditionAiling {
		t.Fatalf("%+v, %v", one, err)
	}
	if got, want := servertest.Text(t, one.Apps), servertest.Text(t, statuses(t, b.Server.Status).Apps[:1]); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
