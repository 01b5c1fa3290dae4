package servertest

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// WantCause checks that the code and the sentence of a deployment's end each give the cause without the other.
func WantCause(t testing.TB, d *starling.Deployment, want starling.Cause) {
	t.Helper()
	if text := (&starling.Deployment{Reason: d.Reason}).EndCause(); d.Cause != want || text != want {
		t.Errorf("deployment %s has the code %q, and its reason %q gives %q; want %q", d.ID, d.Cause, d.Reason, text, want)
	}
}
