package control

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReadinessNamesTheAppThatUsesARequestedPort(t *testing.T) {
	w := newWorld(t, 2)
	w.app("api", func(a *starling.App) { a.Deploy.Port = 8080 })
	w.release("api")
	got, err := w.leader.Readiness(w.view(), &rpc.ReadinessRequest{App: "web", Ports: []int{8080, 8081}}, w.Now)
	w.check(err)
	if want := []rpc.PortTaken{{Port: 8080, App: "api", Machine: "east-1"}}; !slices.Equal(got.Taken, want) {
		t.Errorf("got %+v, want %+v", got.Taken, want)
	}
}
