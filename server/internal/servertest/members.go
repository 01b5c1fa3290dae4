package servertest

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// memberList is a membership that tests set.
type memberList struct {
	Mu      sync.Mutex
	nodes   []starling.Node
	changed chan struct{}
	joined  []string
	Left    []string
}

func newMemberList(nodes ...starling.Node) *memberList {
	m := &memberList{changed: make(chan struct{})}
	m.Set(nodes...)
	return m
}

func (m *memberList) Set(nodes ...starling.Node) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.nodes = slices.Clone(nodes)
	slices.SortFunc(m.nodes, func(a, b starling.Node) int { return bytes.Compare([]byte(a.Name), []byte(b.Name)) })
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *memberList) Alive(name string, alive bool) {
	nodes := m.Members()
	for i := range nodes {
		if nodes[i].Name == name {
			nodes[i].Alive = alive
		}
	}
	m.Set(nodes...)
}

func (m *memberList) Members() []starling.Node {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return slices.Clone(m.nodes)
}

func (m *memberList) Changed() <-chan struct{} {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.changed
}

func (m *memberList) Join(addrs []string) (int, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.joined = append(m.joined, addrs...)
	return len(addrs), nil
}

func (m *memberList) ForceLeave(name string) error {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Left = append(m.Left, name)
	return nil
}

func (m *memberList) Leave() error {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Left = append(m.Left, "self")
	return nil
}

func Node(region, name string, roles ...starling.Role) starling.Node {
	return starling.Node{
		Name: name, Region: region, Roles: roles, Alive: true,
		Addr: name + "." + region + ":7471", Tags: map[string]string{"role": "web"},
	}
}

func MachineNodes(region string, n int) []starling.Node {
	var out []starling.Node
	for i := range n {
		out = append(out, Node(region, fmt.Sprintf("m%d", i), starling.RoleMachine))
	}
	return out
}
