package server

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

// tellWarningsEvery is how often warnings are made anew for other regions, which ask at every commit.
const tellWarningsEvery = time.Second

// reportedWarnings are those that follow from what caches and cells report to a leader.
func (s *Server) reportedWarnings() []starling.Warning {
	t := s.leaderTerm()
	if t == nil {
		return nil
	}
	return slices.Concat(t.state.Caches.Warnings(), t.state.Cells.Warnings(t.now()), t.state.Cells.UnreachableWarnings(t.now()))
}

// memberWarnings names the servers, caches and workers that gossip has lost.
func (s *Server) memberWarnings() []starling.Warning {
	var out []starling.Warning
	for _, n := range s.memberStatuses() {
		if n.Alive || len(n.Roles) == 0 || s.cfg.Left != nil && s.cfg.Left(n.Name) {
			continue
		}
		out = append(out, starling.Warning{
			Kind: starling.WarningMemberAbsent, Subject: n.Name, Text: fmt.Sprintf("%s %s is absent", n.Roles[0], n.Name),
			Hint: "start it; if it is permanently gone: `starling server force-leave " + n.Name + "`",
		})
	}
	return out
}

// toldWarnings is what other regions hear of this one's.
type toldWarnings struct {
	mu   sync.Mutex
	at   time.Time
	list []starling.Warning
}

func (t *term) tellWarnings() []starling.Warning {
	w := &t.warnings
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := t.now(); now.Sub(w.at) >= tellWarningsEvery {
		w.at, w.list = now, control.BoundWarnings(t.s.ownWarnings(), t.s.cfg.Region)
	}
	return w.list
}
