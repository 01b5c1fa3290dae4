package cli

import (
	"testing"

	"github.com/starlingdeploy/starling/packaging"
)

func TestGoInstallGivesAVersionNumber(t *testing.T) {
	next := packaging.DevelopmentVersion()
	for recorded, want := range map[string]string{
		"(devel)": next, "v0.3.0": "v0.3.0", "v0.0.0-20260102030405-0123456789ab+dirty": next + ".g01234567+dirty",
	} {
		if got := moduleVersion(recorded); got != want {
			t.Errorf("%s: %s, want %s", recorded, got, want)
		}
	}
}
