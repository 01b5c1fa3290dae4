package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyFailedBuildsNameTheirWorker(t *testing.T) {
	for _, artifact := range []starling.Digest{{}, starling.DigestOf(nil)} {
		d := &starling.Deployment{Phase: starling.PhaseFailed, Worker: "w1/0", Artifact: artifact}
		if text := piped.Result(d, time.Time{}); strings.Contains(text, "\n  worker: w1\n") != artifact.IsZero() {
			t.Errorf("with artifact %s: %s", artifact, text)
		}
	}
}
