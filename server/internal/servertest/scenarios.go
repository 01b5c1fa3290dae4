package servertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/notify/sinks"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// OneRegion is a bench with a cache, a worker and machines.
func OneRegion(t testing.TB, machines int) *Bench {
	nodes := append(MachineNodes("us", machines), Node("us", "c1", starling.RoleCache), Node("us", "w1", starling.RoleWorker))
	return NewBench(t, "us", nil, nodes...)
}

// ToStaging brings a fresh deployment of one artifact to staging.
func ToStaging(t testing.TB, b *Bench, change func(*starling.App), regions ...string) *replica.Term {
	t.Helper()
	b.App("web", change)
	art := b.Artifact("v1")
	b.Submit("d1", "web", art, regions...)
	term := b.Elect()
	b.Look(term)
	b.Place(term, art)
	ok := b.Run(term, 5*time.Second, 100*time.Millisecond, func() bool { return b.Deployment("d1").Phase == starling.PhaseStaging })
	if !ok && len(regions) == 0 {
		t.Fatalf("not staging: %+v", b.Deployment("d1"))
	}
	return term
}

// Past submits and cancels deployments of two apps in turn, with their IDs as idempotency
// keys, and returns their records as JSON, newest first.
func (b *Bench) Past(n int) (ids []string, records map[string]string) {
	b.T.Helper()
	one, two := b.Server.Replica.Region+"-one", b.Server.Replica.Region+"-two"
	b.App(one, nil)
	b.App(two, nil)
	art := b.Artifact("x")
	records = map[string]string{}
	for i := range n {
		b.Clock.Advance(time.Minute)
		id := fmt.Sprintf("%s-%d", b.Server.Replica.Region, i)
		b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: []string{one, two, two}[i%3], Artifact: art, IdempotencyKey: id})
		d := b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled, Reason: fmt.Sprint("enough of ", i)}).Deployment
		ids = append([]string{d.ID}, ids...)
		records[d.ID] = Text(b.T, d)
	}
	return ids, records
}

// Tidy archives and drops deployments until none is due, and returns the number of commands.
func (b *Bench) Tidy(t *replica.Term) int {
	b.T.Helper()
	for steps := 0; ; steps++ {
		more, err := t.ArchiveNext(b.T.Context())
		if err != nil {
			b.T.Fatal(err)
		}
		if !more {
			return steps
		}
	}
}

// NotifyBench returns a bench that delivers notifications at short intervals.
func NotifyBench(t *testing.T) *Bench {
	b := NewBench(t, "us", func(c *server.Config) {
		c.NotifyLocal, c.SealKeys = true, SealedWith("k")
	})
	b.Server.Sinks.Pace = sinks.Pace{RetryMin: time.Millisecond, RetryMax: 5 * time.Millisecond, GiveUp: time.Hour, Keep: 0, Look: time.Millisecond}
	t.Cleanup(b.Server.Replica.Poster.Close)
	b.App("web", nil)
	return b
}

func (b *Bench) Sink(n starling.NewSink) *starling.IssuedSink {
	b.T.Helper()
	k, err := b.Server.Sinks.CreateSink(b.T.Context(), "ann", n)
	if err != nil {
		b.T.Fatal(err)
	}
	return k
}

// AppWorld is a region whose machines all answer by one handler.
func AppWorld(t *testing.T, machines int, answer http.HandlerFunc) *Bench {
	t.Helper()
	w := NewWire()
	w.Serve(t, "machine:1", answer)
	nodes := []starling.Node{Node("us", "c1", starling.RoleCache)}
	for i := range machines {
		nodes = append(nodes, Node("us", fmt.Sprintf("m%02d", i), starling.RoleMachine))
	}
	b := NewBench(t, "us", func(c *server.Config) {
		c.DialApp = func(ctx context.Context, _ string) (net.Conn, error) {
			return w.Dialer(Identity(USServer))(ctx, "machine:1")
		}
	}, nodes...)
	term := ToStaging(t, b, nil)
	b.Look(term)
	return b
}

func (b *Bench) PlanOf(id string) *starling.Plan {
	b.T.Helper()
	p, err := b.Server.Deploy.DeploymentPlan(b.T.Context(), id)
	if err != nil {
		b.T.Fatal(err)
	}
	if p.ID != p.Hash() {
		b.T.Fatalf("the hash in the plan is %s, of it %s", p.ID, p.Hash())
	}
	return p
}

// Reapply applies the app's spec again, after change, which may be nil.
func (b *Bench) Reapply(change func(*starling.App)) {
	b.T.Helper()
	app, _ := b.Server.Replica.App("web")
	spec := *app
	if change != nil {
		change(&spec)
	}
	if _, err := b.Server.Deploy.ApplyApp(b.T.Context(), "bob", spec, nil); err != nil {
		b.T.Fatal(err)
	}
}

// RollOut lets all machines of the bench run an app's goal.
func (b *Bench) RollOut(t *replica.Term, id string, machines ...string) {
	b.T.Helper()
	b.Look(t)
	b.Place(t, b.Deployment(id).Artifact)
	b.Run(t, 5*time.Second, time.Second, func() bool { return b.Deployment(id).Phase == starling.PhaseStaging })
	b.Report(t, "web", starling.MachineStaged, machines...)
	b.Look(t)
	b.Clock.Advance(time.Second)
	b.Report(t, "web", starling.MachineHealthy, machines...)
	b.Run(t, 5*time.Second, time.Second, func() bool { return b.Deployment(id).Phase.Terminal() })
	WantPhase(b.T, b.Deployment(id), starling.PhaseSucceeded)
}

func (b *Bench) SetWebSecret(name, value string) {
	b.T.Helper()
	sealed, err := b.Server.Replica.Sealer.Seal(secrets.Subject("web", name), []byte(value))
	if err != nil {
		b.T.Fatal(err)
	}
	b.Clock.Advance(time.Millisecond)
	b.Must(raftfsm.TypeSecretSet, raftfsm.SecretSet{App: "web", Name: name, Sealed: sealed})
	b.Clock.Advance(time.Millisecond)
}

// SealedWith returns one seal key for each letter, which are the same in every region.
func SealedWith(letters ...string) seal.Keys {
	var keys [][]byte
	for _, c := range letters {
		keys = append(keys, []byte(strings.Repeat(c, seal.SecretBytes)))
	}
	return func(string) ([][]byte, error) { return keys, nil }
}
