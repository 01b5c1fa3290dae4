package node

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// fixedPool is a pool whose members do not change.
type fixedPool struct {
	nodes   []starling.Node
	changed chan struct{}
}

func (f *fixedPool) Members() []starling.Node { return slices.Clone(f.nodes) }

func (f *fixedPool) Changed() <-chan struct{} { return f.changed }

func node(name, addr string, alive bool, roles ...starling.Role) starling.Node {
	return starling.Node{Name: name, Addr: addr, Alive: alive, Roles: roles, Region: "r1"}
}

func TestPeersAreEachProcessOnce(t *testing.T) {
	s := newPeers()
	s.told = []starling.Node{
		node("both", "1:1", true, starling.RoleServer, starling.RoleCache), node("gone", "1:2", false, starling.RoleCache),
	}
	s.before = []starling.Node{node("m1", "2:0", true, starling.RoleMachine), node("m9", "2:9", true, starling.RoleMachine)}
	s.region = &fixedPool{nodes: []starling.Node{node("gone", "1:2", true, starling.RoleCache)}}
	s.cell = &fixedPool{nodes: []starling.Node{
		node("both", "1:1", true, starling.RoleMachine), node("m1", "2:1", true, starling.RoleMachine),
		node("same-host", "2:2", true, starling.RoleMachine),
	}}
	s.told = append(s.told, node("same-host", "1:3", true, starling.RoleServer))
	var got []string
	for _, n := range s.Members() {
		line := n.Name + " " + n.Addr
		for _, r := range n.Roles {
			line += " " + string(r)
		}
		if !n.Alive {
			line += " dead"
		}
		got = append(got, line)
	}
	want := []string{
		"both 1:1 machine server cache", // one process
		"gone 1:2 cache",                // alive, as the region's pool knows better
		"m1 2:1 machine",                // where it is now, not where it was before
		"m9 2:9 machine",                // of the cell before, until there is company in the new one
		"same-host 1:3 server", "same-host 2:2 machine",
	}
	if !slices.Equal(got, want) {
		t.Errorf("members\n got %q\nwant %q", got, want)
	}
}

func TestPeersPassChangesOn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, p := newPeers(), &fixedPool{changed: make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		go s.follow(ctx, p)
		changed := s.Changed()
		synctest.Wait()
		select {
		case <-changed:
			t.Fatal("changed by itself")
		default:
		}
		p.changed <- struct{}{}
		<-changed
		cancel()
		synctest.Wait()
	})
}
