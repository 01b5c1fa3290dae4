package raftfsm

import (
	"fmt"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// generator draws commands from a world small enough for them to meet.
type generator struct {
	rt    *rapid.T
	clock time.Time
	next  int
	west  uint64
}

func newGenerator(rt *rapid.T) *generator { return &generator{rt: rt, clock: epoch} }

// below draws evenly from 0 to n-1; rapid's own ranges favour small numbers, with
// which hardly any deployment would get to its end.
func (g *generator) below(n int) int {
	v := 0
	for range 7 {
		v <<= 1
		if rapid.Bool().Draw(g.rt, "bit") {
			v |= 1
		}
	}
	return v % n
}

func (g *generator) one(in int) bool { return g.below(in) == 0 }

func (g *generator) pick(from ...string) string { return from[g.below(len(from))] }

func (g *generator) digest() starling.Digest {
	return starling.DigestOf([]byte(g.pick("v1", "v2", "v3")))
}

// id picks a deployment, mostly one that has not ended.
func (g *generator) id(v View) string {
	active := v.Active()
	if len(active) == 0 || g.one(10) {
		return g.pick("d1", "d2", "west1", "none")
	}
	return active[g.below(len(active))].ID
}

func (g *generator) command(v View) Command {
	g.clock = g.clock.Add(time.Duration(g.below(25)-5) * time.Second)
	kind, payload := g.payload(v)
	c, err := NewCommand(kind, g.clock, "ann", payload)
	if err != nil {
		g.rt.Fatal(err)
	}
	return c
}

func (g *generator) payload(v View) (Type, any) {
	id := g.id(v)
	d, known := v.Deployment(id)
	if !known {
		d = &starling.Deployment{}
	}
	lease := d.Lease
	if g.one(10) {
		lease--
	}
	kind := g.below(29)
	if len(v.Apps()) == 0 {
		kind = 0
	}
	if n := len(d.Hooks); n > 0 && g.one(2) {
		return g.hook(d, &d.Hooks[g.below(n)])
	}
	switch kind {
	case 0, 1:
		return TypeAppApply, AppApply{App: g.app()}
	case 2, 3, 4, 5, 6:
		return TypeSubmit, g.submission()
	case 7, 8:
		return TypeStart, Start{ID: id}
	case 9, 10:
		return TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: g.pick("east", "west"), Placed: !g.one(5)}}
	case 11, 12, 13:
		to := map[starling.Phase]starling.Phase{starling.PhaseReplicating: starling.PhaseStaging, starling.PhaseStaging: starling.PhaseRollingOut,
			starling.PhaseRollingOut: starling.PhaseSucceeded}[d.Phase]
		if d.Phase == starling.PhaseStaging && d.Spec.Deploy.Strategy.Approval {
			to = starling.PhaseAwaitingApproval
		}
		return TypeAdvance, Advance{ID: id, From: d.Phase, To: to, Counts: starling.Counts{Target: 3}}
	case 14:
		switch g.below(4) {
		case 0:
			return TypePromote, Promote{ID: id, From: d.Wave, All: g.one(3)}
		case 1:
			return TypeIgnoreFreeze, IgnoreFreeze{ID: id}
		}
		next, more := d.NextStep()
		if !more {
			next.Index = d.Wave
		}
		return TypeWave, Wave{ID: id, Wave: next.Index}
	case 15:
		if g.one(2) {
			return TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: "east", Placed: true}}
		}
		return TypeFinish, Finish{ID: id, Phase: starling.Phase(g.pick("failed", "cancelled", "succeeded")), Reason: "because"}
	case 16:
		return TypeApprove, Approve{ID: id}
	case 17:
		return TypePause, Pause{ID: id, Paused: g.one(4)}
	case 18, 19, 20:
		w := g.pick("w1", "w2", "w3")
		holding := []string{"none"}
		for r := range scan[starling.Deployment](v.reader, tableDeployments, byWorker, strKey(w)) {
			if !g.one(4) {
				holding = append(holding, r.rec.ID)
			}
		}
		lease := JobLease{Worker: w, Holding: holding}
		if g.one(4) {
			lease.Deployment = id
		}
		return TypeJobLease, lease
	case 21:
		return TypeJobRequeue, JobRequeue{ID: id, Lease: lease, Reason: "lost"}
	case 22:
		return TypeJobComplete, JobComplete{ID: id, Lease: lease, Artifact: starling.Artifact{Digest: g.digest(), Bytes: 10}}
	case 23:
		return g.rare(id, lease)
	case 27:
		return TypePass, Pass{ID: id, Phase: d.Phase, By: g.id(v), Hold: "frozen"}
	case 28:
		return TypePassEnd, PassEnd{ID: id}
	case 24, 25:
		if app, name := g.pick("a", "a", "b", "c"), g.pick("S", "T"); g.one(4) {
			return TypeSecretDelete, SecretDelete{App: app, Name: name}
		} else {
			g.next++
			return TypeSecretSet, SecretSet{App: app, Name: name, Sealed: fmt.Append(nil, g.next)}
		}
	}
	if g.one(3) {
		return g.rare(id, lease)
	}
	return TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: g.digest(), Bytes: 10}}
}

// hook draws a command about one of a deployment's hooks.
func (g *generator) hook(d *starling.Deployment, h *starling.HookRun) (Type, any) {
	switch g.below(6) {
	case 0:
		return TypeHookBegin, HookBegin{ID: d.ID}
	case 1:
		return TypeHookRequeue, HookRequeue{ID: d.ID, Hook: h.Name(), Lease: h.Lease}
	case 2, 3:
		return TypeHookEnd, HookEnd{ID: d.ID, Hook: h.Name(), Lease: h.Lease, Failed: g.one(6)}
	}
	return TypeHookLease, HookLease{ID: d.ID, Hook: h.Name(), Region: h.Region, Worker: g.pick("w1", "w2")}
}

func (g *generator) rare(id string, lease uint64) (Type, any) {
	switch g.below(8) {
	case 0:
		return TypeJobFail, JobFail{ID: id, Lease: lease, Reason: "exit 1"}
	case 1:
		return TypeArtifactPlaced, ArtifactPlaced{Artifact: g.digest(), Lost: g.one(2)}
	case 2:
		return TypeRegionUpsert, RegionUpsert{Region: Region{Name: g.pick("east", "west")}}
	case 3:
		name := g.pick("t1", "t2")
		return TypeTokenBootstrap, TokenBootstrap{starling.Token{ID: name, Role: starling.ACLOperator, Hash: starling.DigestOf([]byte(name))}}
	case 4:
		return TypeTokenRevoke, TokenRevoke{ID: g.pick("t1", "t2")}
	case 5:
		return TypeCheckpoint, Checkpoint{ID: id, Bytes: starling.Bytes{Peer: 5}}
	case 6:
		return TypeTokenRevoke, nil
	}
	g.west++
	return TypeMirror, Mirror{starling.Mirror{Home: "west", Index: g.west,
		Apps:  []*starling.App{new(starling.App), {Name: g.pick("a", "b"), Home: "west"}},
		Goals: []*starling.Goal{{App: g.pick("a", "w"), Home: "west", Generation: starling.Generation{Epoch: 1, Sequence: g.west}, Stage: starling.StageFetch}},
		Deployments: []*starling.Deployment{{ID: g.pick("west1", "west2", "d1"), App: "w", Home: "west", CreatedAt: epoch,
			Phase: starling.Phase(g.pick("queued", "staging", "succeeded", "nonsense"))}},
	}}
}

func (g *generator) app() starling.App {
	a := starling.App{Name: g.pick("a", "b", "c"), Source: starling.SourceSpec{Git: "g"}}
	if !g.one(4) {
		a.Build = &starling.BuildSpec{Command: []string{"make"}}
	}
	s := &a.Deploy.Strategy
	s.AutoRevert, s.Approval = g.one(2), g.one(5)
	s.Gate = starling.Gate(g.pick("each", "quorum", "all_regions"))
	if g.one(2) {
		s.Waves = []string{"10%", "100%"}
	}
	if g.one(2) {
		s.Regions = [][]string{{"west"}, {"nowhere"}}
	}
	if g.one(3) {
		a.Deploy.Secrets = []string{g.pick("S", "T")}
	}
	if g.one(2) {
		a.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"x"}}
		a.Deploy.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"x"}, Post: []string{"x"}}
	}
	return a
}

func (g *generator) submission() Submit {
	g.next++
	s := Submit{ID: fmt.Sprintf("d%d", g.next), App: g.pick("a", "a", "b", "c"), Priority: []int{0, 0, 0, 5}[g.below(4)], Regions: []string{"west"}}
	s.Supersede = g.one(4)
	s.PassQueue = s.Supersede && g.one(3)
	if g.one(5) {
		s.IdempotencyKey = g.pick("k1", "k2")
	}
	switch g.below(7) {
	case 0:
		s.Rollback, s.RollbackTo, s.Stepwise = true, uint64(g.below(3)), g.one(2)
	case 6:
		s.Order, s.Force = starling.Order(g.pick("restart", "stop", "start", "delete")), g.one(2)
	case 1, 2:
		s.Artifact = g.digest()
	default:
		s.SHA = fmt.Sprintf("%040x", g.below(4))
	}
	return s
}
