package released

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// `make prebuild` runs this, so that the upgrade tests find the programs built.
func TestEveryReleaseBuilds(t *testing.T) {
	testenv.Slow(t)
	for _, r := range All(t) {
		if out := Run(t, ".", r.Binary(t), "--version"); !strings.Contains(out, "previous") {
			t.Errorf("%s reports the version %q", r.Commit, out)
		}
	}
}
