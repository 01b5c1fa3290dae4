package cli

import (
	"encoding/json"
	"runtime"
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

func TestVersionCommand(t *testing.T) {
	if got, want := mustCLI(t, "version"), mustCLI(t, "--version"); got != want {
		t.Errorf("%q, but --version says %q", got, want)
	}
	var v map[string]string
	if err := json.Unmarshal([]byte(mustCLI(t, "version", "--json")), &v); err != nil || v["version"] != programVersion() || v["arch"] != runtime.GOARCH {
		t.Error(v, err)
	}
}
