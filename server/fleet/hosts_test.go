package fleet_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// An operator frees a name at the leader, and the new host asks a follower that has not applied the change yet.
func TestJoinWaitsForAFollowerToFreeTheName(t *testing.T) {
	for name, c := range map[string]struct {
		command raftfsm.Type
		payload any
		want    error
	}{
		"revoked":   {raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m0", Standing: starling.StandingRevoked}, nil},
		"removed":   {raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: "m0"}, nil},
		"not freed": {raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: "m1"}, starling.ErrConflict},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				b := servertest.NewBench(t, "us", nil)
				b.Elect()
				b.Enlist(2)
				b.Clock.Advance(time.Minute)
				token := starling.JoinTokenText{ID: "jt1", CA: starling.DigestOf([]byte("ca"))}
				b.Must(raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: starling.JoinToken{
					ID: token.ID, Name: raftfsm.ReplacementToken("m0"), Hash: token.Hash(), MaxUses: 1, ExpiresAt: b.Clock.Now().Add(time.Hour)}})
				b.Server.Replica.SetTerm(nil)
				client := &rpc.Client{HTTP: &http.Client{Transport: servertest.Direct{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r.RemoteAddr = "127.0.0.1:1"
					b.Server.Fleet.EnrolHandler().ServeHTTP(w, r)
				})}}}
				time.AfterFunc(time.Second, func() { b.Must(c.command, c.payload) })
				if _, err := rpc.RouteCheckHost.Call(t.Context(), client, rpc.ProbeRequest{Token: token.Text(), Host: "m0"}); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
