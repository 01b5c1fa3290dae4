package servertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func WantPhase(t testing.TB, d *starling.Deployment, p starling.Phase) {
	t.Helper()
	if d.Phase != p {
		t.Fatalf("deployment %s is %s (%s), want %s", d.ID, d.Phase, d.Reason, p)
	}
}

func Text(t testing.TB, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// ReusedKeyOf reports whether err says that a deployment has the idempotency key.
func ReusedKeyOf(err error, id string) bool {
	var e *starling.ReusedKeyError
	return errors.As(err, &e) && e.Deployment == id && strings.Contains(err.Error(), id) && starling.IsInvalid(err)
}

// WantScope compares a deployment's own, leaving and excluded regions.
func WantScope(t *testing.T, d *starling.Deployment, want string) {
	t.Helper()
	var own []string
	for _, p := range d.Regions {
		own = append(own, p.Name)
	}
	if got := fmt.Sprint(own, d.LeavingRegions, d.ExcludedRegions); got != want {
		t.Errorf("regions %s, want %s", got, want)
	}
}

func Contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, p := range parts {
		if !strings.Contains(text, p) {
			t.Errorf("%q does not say %q", text, p)
		}
	}
}

// WantCause checks that the code and the sentence of a deployment's end each give the cause without the other.
func WantCause(t testing.TB, d *starling.Deployment, want starling.Cause) {
	t.Helper()
	if text := (&starling.Deployment{Reason: d.Reason}).EndCause(); d.Cause != want || text != want {
		t.Errorf("deployment %s has the code %q, and its reason %q gives %q; want %q", d.ID, d.Cause, d.Reason, text, want)
	}
}

var (
	USServer  = Node("us", "s9", starling.RoleServer)
	USWorker  = Node("us", "w1", starling.RoleWorker)
	USCache   = Node("us", "c1", starling.RoleCache)
	USMachine = Node("us", "m0", starling.RoleMachine)
	EUServer  = Node("eu", "s1", starling.RoleServer)
	EUMachine = Node("eu", "m0", starling.RoleMachine)
	EUWorker  = Node("eu", "w1", starling.RoleWorker)
)

func Names(nodes []starling.Node) []string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.Name)
	}
	return out
}
