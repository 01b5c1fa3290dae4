package fleet

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

const maxAccusedNamed = 1024 // of which the log told, in a term

// plainDistrust bounds and cleans what a machine says of others.
func plainDistrust(all []starling.Distrust) []starling.Distrust {
	var out []starling.Distrust
	for _, d := range all[:min(len(all), starling.MaxDistrusted)] {
		if d, ok := d.Plain(); ok {
			out = append(out, d)
		}
	}
	return out
}

// namedOnce remembers which sources the log has called distrusted, so that a thousand
// machines with one complaint make one line.
type namedOnce struct {
	mu    sync.Mutex
	named map[starling.Distrust]bool // without reasons; maxAccusedNamed at most
}

func (n *namedOnce) first(d starling.Distrust) bool {
	d.Reason = ""
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.named[d] || len(n.named) >= maxAccusedNamed {
		return false
	}
	if n.named == nil {
		n.named = map[starling.Distrust]bool{}
	}
	n.named[d] = true
	return true
}

// accuse tells the operator of a source that a machine distrusts, once in a term.
func (s *Service) accuse(t *replica.Term, by string, all []starling.Distrust) {
	for _, d := range plainDistrust(all) {
		if replica.Local(t, func() *namedOnce { return new(namedOnce) }).first(d) {
			s.replica.Logger.Warn("machine reported an untrusted source", "source", d.Node, "cache", d.Cache, "by", by, "reason", d.Reason)
		}
	}
}
