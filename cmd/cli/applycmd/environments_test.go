package applycmd

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAddingEnvironmentsWarnsOfTheWebhook(t *testing.T) {
	before := &starling.App{Name: "shop", Source: starling.SourceSpec{Git: "https://git.example/shop.git"}}
	for order, warns := range map[int]bool{1: false, 2: true} {
		after := *before
		after.Environment = &starling.Environment{Family: "shop", Name: "production", Order: order}
		if got := movedPushWarnings(&after, starling.DiffSpecs(before, &after)); (len(got) > 0) != warns {
			t.Errorf("environment %d: %q", order, got)
		}
		if got := movedPushWarnings(&after, starling.DiffSpecs(&after, &after)); len(got) > 0 {
			t.Errorf("environment %d, applied again: %q", order, got)
		}
	}
}
