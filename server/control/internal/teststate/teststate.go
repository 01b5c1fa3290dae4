// Package teststate builds committed states without Raft, for the tests of control and the packages below it.
package teststate

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Failer is what *testing.T, *testing.B and *rapid.T have in common.
type Failer interface{ Fatalf(string, ...any) }

// Region is the state of one region, in virtual time.
type Region struct {
	T     Failer
	FSM   *raftfsm.FSM
	Now   time.Time // of the next command
	index uint64
}

// New returns the empty state of the region "east".
func New(t Failer) *Region {
	return &Region{T: t, FSM: raftfsm.New("east"), Now: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
}

// ThreeRegions returns the state of region a, which knows b and c.
func ThreeRegions(t Failer, at time.Time) raftfsm.View {
	r := &Region{T: t, FSM: raftfsm.New("a"), Now: at}
	for _, name := range []string{"a", "b", "c"} {
		r.must(raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Name: name}})
	}
	return r.FSM.View()
}

// Apply commits one command, and returns the state machine's refusal, if any.
func (r *Region) Apply(kind raftfsm.Type, payload any) error {
	c, err := raftfsm.NewCommand(kind, r.Now, "test", payload)
	if err != nil {
		r.T.Fatalf("%v", err)
	}
	b, err := raftfsm.Encode([]raftfsm.Command{c})
	if err != nil {
		r.T.Fatalf("%v", err)
	}
	r.index++
	return r.FSM.Apply(&raft.Log{Index: r.index, Data: b}).([]raftfsm.Result)[0].Err
}

func (r *Region) must(kind raftfsm.Type, payload any) {
	if err := r.Apply(kind, payload); err != nil {
		r.T.Fatalf("%s %+v: %v", kind, payload, err)
	}
}

// Register adds a machine to a cell of at most cellMax machines.
func (r *Region) Register(name, zone, rack string, cellMax int) {
	r.must(raftfsm.TypeMachineRegister, raftfsm.MachineRegister{
		Name: name, Zone: zone, Rack: rack, Gossip: "h:1", Max: cellMax,
	})
}

// Submit queues a deployment that needs a build. It creates the app if there is none.
func (r *Region) Submit(id, app string) {
	if _, ok := r.FSM.View().App(app); !ok {
		r.must(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{
			Name: app, Source: starling.SourceSpec{Git: "https://example.org/" + app},
			Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out"}, Deploy: starling.DeploySpec{Run: []string{"web"}},
		}})
	}
	digits := fmt.Sprintf("%x", id)
	r.must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: app, SHA: strings.Repeat("0", 40-len(digits)) + digits, Regions: []string{"east"}})
}

// Node returns a live member of a region.
func Node(region, name string, roles ...starling.Role) starling.Node {
	return starling.Node{
		Name: name, Region: region, Roles: roles, Alive: true,
		Addr: name + "." + region + ":7471", Tags: map[string]string{"role": "web"},
	}
}
