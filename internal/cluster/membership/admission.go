package membership

import (
	"fmt"
	"hash/maphash"
	"net"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

const (
	tagsMagicByte    = 255 // before Serf's encoded tags
	maxCachedMembers = 4096
)

// admission applies a gate once to each distinct announcement. As Serf's merge delegate, the gate would cost
// decoding the tags and compiling a regular expression for each of the two dozen copies that gossip delivers.
type admission struct {
	gate gate
	self string // announcements of this name are never cached, because the gate watches them
	seed maphash.Seed

	mu     sync.Mutex
	passed map[uint64]struct{}
}

func newAdmission(g gate, self string) *admission {
	return &admission{gate: g, self: self, seed: maphash.MakeSeed(), passed: map[uint64]struct{}{}}
}

// NotifyAlive implements memberlist.AliveDelegate.
func (a *admission) NotifyAlive(n *memberlist.Node) error {
	if len(n.Addr) != net.IPv4len && len(n.Addr) != net.IPv6len || len(n.Meta) == 0 || len(n.Meta) > memberlist.MetaMaxSize || n.Meta[0] != tagsMagicByte {
		return fmt.Errorf("member %.63q refused: its address or tags are malformed", n.Name)
	}
	key := maphash.String(a.seed, n.Name) ^ maphash.Bytes(a.seed, n.Meta)
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ok := a.passed[key]; ok && n.Name != a.self {
		return nil
	}
	m := &serf.Member{Name: n.Name, Addr: n.Addr, Port: n.Port}
	if err := codec.NewDecoderBytes(n.Meta[1:], &msgpack).Decode(&m.Tags); err != nil {
		return fmt.Errorf("member %.63q refused: %w", n.Name, err)
	}
	if err := a.gate.NotifyMerge([]*serf.Member{m}); err != nil {
		return err
	}
	if len(a.passed) == maxCachedMembers {
		clear(a.passed)
	}
	a.passed[key] = struct{}{}
	return nil
}

// NotifyMerge implements memberlist.MergeDelegate.
func (a *admission) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if err := a.NotifyAlive(n); err != nil {
			return err
		}
	}
	return nil
}
