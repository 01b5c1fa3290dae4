package pushes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPinOf(t *testing.T) {
	const ok, failed, cancelled = starling.PhaseSucceeded, starling.PhaseFailed, starling.PhaseCancelled
	kinds := map[string]starling.Deployment{
		"push":           {Actor: pushActor, Phase: ok},
		"unbuilt":        {Actor: pushActor, Phase: failed},
		"crashed":        {Actor: pushActor, Phase: failed, Machines: starling.Counts{Failed: 1}},
		"other-settings": {Actor: pushActor, Phase: failed, Machines: starling.Counts{Failed: 1}, Spec: starling.App{Revision: 7}},
		"cancelled":      {Actor: pushActor, Phase: cancelled, Reason: "cancelled by an operator"},
		"superseded":     {Actor: pushActor, Phase: cancelled, Reason: "superseded"},
		"skipped":        {Actor: pushActor, Phase: cancelled, Reason: reasonUnrelated},
		"late":           {Actor: pushActor, Phase: cancelled, Reason: reasonLate},
		"manual":         {Phase: ok},
		"rollback":       {Phase: ok, RollbackOf: "d"},
		"stop":           {Phase: ok, Order: starling.OrderStop},
		"start":          {Phase: ok, Order: starling.OrderStart},
	}
	for history, want := range map[string]string{ // oldest first; a pin is {pushed [manual] chosen}
		"rollback push:a":                  "<nil>",
		"push:a unbuilt:b":                 "<nil>",
		"push:a other-settings:b":          "<nil>",
		"push:a stop skipped:b start":      "<nil>",
		"push:a crashed:b":                 "&{b [] }",
		"push:a cancelled:b":               "&{b [] }",
		"push:a stop":                      "&{a [] }",
		"push:b late:a rollback":           "&{b [] }",
		"push:a superseded:b rollback":     "&{b [] }",
		"push:a rollback superseded:b":     "&{a [] }",
		"push:a rollback unbuilt:b":        "&{a [] }",
		"push:a manual:b rollback":         "&{a [b] }",
		"push:a manual:fix skipped:b":      "&{b [] fix}",
		"skipped:a skipped:b superseded:c": "&{b [] }",
	} {
		var ds []*starling.Deployment
		for _, word := range slices.Backward(strings.Fields(history)) {
			kind, sha, _ := strings.Cut(word, ":")
			d := kinds[kind]
			d.SHA = sha
			ds = append(ds, &d)
		}
		if got := fmt.Sprint(pinOf(new(starling.App), strings.HasSuffix(history, "stop"), slices.Values(ds))); got != want {
			t.Errorf("%s: %s, want %s", history, got, want)
		}
	}
}
