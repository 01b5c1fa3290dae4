package released

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestPreviousReleaseBuilds(t *testing.T) {
	testenv.Slow(t)
	r := Previous(t)
	if out := Run(t, ".", r.Binary(t), "--version"); !strings.Contains(out, r.Version) {
		t.Errorf("%s reports the version %q", r.Commit, out)
	}
}
