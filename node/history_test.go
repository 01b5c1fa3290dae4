package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/history"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// historyRound is how much of a campaign is judged at a time: the price grows faster than the length.
const historyRound = 5 * time.Second

// What clients see of three servers whose leaders are killed, cut off (both ways, one way),
// and made to hand over, is what one server without faults could have shown them.
func TestHistoriesUnderFaultsInOneProcess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	span, seed := history.Span(historyRound)
	r := newRig(t, 3, quick())
	r.leader()
	r.cache(t.Context(), "c1")
	workers := []history.Worker{}
	for _, name := range []string{"w1", "w2"} {
		workers = append(workers, history.Worker{Name: name + "/0", RPC: r.agent(name, starling.RoleWorker), Build: r.blobs.build})
	}
	for round := 0; span > 0; round++ {
		now := min(span, historyRound)
		span -= now
		seed := seed + uint64(round)
		apps := []string{appName("a", round), appName("b", round), appName("c", round), appName("d", round)}
		r.apply(apps...)
		load := &history.Load{Seed: seed, Apps: apps, APIs: r.apis(), Clients: 5, Workers: workers, Record: history.NewRecorder()}
		history.Judge(t, load, seed, now, func(ctx context.Context) { r.faults(ctx, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func appName(prefix string, round int) string {
	return fmt.Sprintf("%s%02d", prefix, round)
}

// faults does one harm after the other, never to more than one server, and mends each.
func (r *rig) faults(ctx context.Context, rnd *rand.Rand) {
	for wait(ctx, time.Duration(300+rnd.IntN(700))*time.Millisecond) {
		l := r.leads()
		if l == nil {
			continue
		}
		var others []string
		for _, s := range r.servers {
			if s != l {
				others = append(others, s.name)
			}
		}
		span := time.Duration(200+rnd.IntN(1000)) * time.Millisecond
		harm := []string{"kill the leader", "kill a follower", "cut the leader off", "cut the leader's words", "cut the leader's ears", "hand over"}[rnd.IntN(6)]
		r.t.Logf("%s %s for %s", harm, l.name, span)
		switch harm {
		case "kill the leader":
			r.bounce(ctx, l, span)
		case "kill a follower":
			r.bounce(ctx, r.follower(l), span)
		case "cut the leader off":
			r.net.isolate(l.name, others...)
			wait(ctx, span)
		case "cut the leader's words":
			r.net.oneWay(l.name, others...)
			wait(ctx, span)
		case "cut the leader's ears":
			for _, o := range others {
				r.net.oneWay(o, l.name)
			}
			wait(ctx, span)
		case "hand over":
			if n := l.node(); n != nil {
				call, cancel := context.WithTimeout(ctx, 2*time.Second)
				if err := n.TransferLeadership(call); err != nil {
					r.t.Logf("hand over: %v", err)
				}
				cancel()
			}
		}
		r.net.heal()
	}
}

// bounce kills a server and starts it again on its disk after a while.
func (r *rig) bounce(ctx context.Context, s *rigServer, after time.Duration) {
	s.kill()
	wait(ctx, after)
	if err := s.reopen(); err != nil {
		r.t.Errorf("start %s again: %v", s.name, err)
	}
}
