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
func New(t Failer) *Region { return Named(t, "east") }

// Named returns the empty state of a region.
func Named(t Failer, region string) *Region {
	return &Region{T: t, FSM: raftfsm.New(region), Now: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
}

// ThreeRegions returns the state of region a, which knows b and c.
func ThreeRegions(t Failer, at time.Time) raftfsm.View {
	r := &Region{T: t, FSM: raftfsm.New("a"), Now: at}
	for _, name := range []string{"a", "b", "c"} {
		r.Must(raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Name: name}})
	}
	return r.FSM.View()
}

// Commit applies a command as the next log entry.
func (r *Region) Commit(c raftfsm.Command) raftfsm.Result {
	b, err := raftfsm.Encode([]raftfsm.Command{c})
	r.check(c.Type, err)
	r.index++
	return r.FSM.Apply(&raft.Log{Index: r.index, Data: b}).([]raftfsm.Result)[0]
}

func (r *Region) propose(kind raftfsm.Type, payload any) raftfsm.Result {
	c, err := raftfsm.NewCommand(kind, r.Now, "test", payload)
	r.check(kind, err)
	return r.Commit(c)
}

func (r *Region) check(kind raftfsm.Type, err error) {
	if err != nil {
		r.T.Fatalf("%s: %v", kind, err)
	}
}

// Apply commits one command, and returns the state machine's refusal, if any.
func (r *Region) Apply(kind raftfsm.Type, payload any) error { return r.propose(kind, payload).Err }

// Must commits one command, and fails the test if it is refused.
func (r *Region) Must(kind raftfsm.Type, payload any) raftfsm.Result {
	result := r.propose(kind, payload)
	r.check(kind, result.Err)
	return result
}

// Register adds a machine to a cell of at most cellMax machines.
func (r *Region) Register(name, zone, rack string, cellMax int) {
	r.Must(raftfsm.TypeMachineRegister, raftfsm.MachineRegister{
		Name: name, Zone: zone, Rack: rack, Gossip: "h:1", Max: cellMax,
	})
}

// Submit queues a deployment that needs a build. It creates the app if there is none.
func (r *Region) Submit(id, app string) {
	if _, ok := r.FSM.View().App(app); !ok {
		r.Must(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{
			Name: app, Source: starling.SourceSpec{Git: "https://example.org/" + app},
			Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out"}, Deploy: starling.DeploySpec{Run: []string{"web"}},
		}})
	}
	digits := fmt.Sprintf("%x", id)
	r.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: app, SHA: strings.Repeat("0", 40-len(digits)) + digits, Regions: []string{"east"}})
}

// Node returns a live member of a region.
func Node(region, name string, roles ...starling.Role) starling.Node {
	return starling.Node{
		Name: name, Region: region, Roles: roles, Alive: true,
		Addr: name + "." + region + ":7471", Tags: map[string]string{"role": "web"},
	}
}
