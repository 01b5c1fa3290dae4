package server

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	farRoundTrip = 160 * time.Millisecond
	farCommit    = 5 * time.Millisecond
)

// farWorld runs the regions ap, eu and us, farRoundTrip apart, inside a synctest bubble. Each has
// a server, a cache and a machine. us is the home and has the worker.
type farWorld struct {
	*world
	rafts    map[string]*soloRaft
	isolated atomic.Value // name of the region whose links drop everything
}

// slowRaft takes farCommit for each commit.
type slowRaft struct{ *soloRaft }

func (r slowRaft) Propose(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error) {
	time.Sleep(farCommit)
	return r.soloRaft.Propose(ctx, cmds...)
}

func newFarWorld(t *testing.T) *farWorld {
	ctx, cancel := context.WithCancel(context.Background())
	w := &farWorld{world: &world{t: t, ctx: ctx, wire: newWire(), regions: map[string]*worldRegion{}}, rafts: map[string]*soloRaft{}}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets the links drain after the servers have closed
	regions := []string{"ap", "eu", "us"}
	for _, name := range regions {
		self, fsm := node(name, "s1", starling.RoleServer), raftfsm.New(name)
		r := &worldRegion{name: name, members: newMemberList(self), blobs: newMemBlobs()}
		others := map[string][]string{}
		for _, other := range regions {
			if other != name {
				others[other] = []string{node(other, "s1").Addr}
			}
		}
		w.regions[name], w.rafts[name] = r, newSoloRaft(self.Name, self.Addr, fsm)
		s, err := New(Config{
			Region: name, Name: self.Name, Raft: slowRaft{w.rafts[name]}, FSM: fsm, Members: r.members, Blobs: r.blobs,
			Regions: others, DialControl: w.farDialer(self), Sign: envelope, SignFeed: unsigned, Settle: -1,
		})
		if err != nil {
			t.Fatal(err)
		}
		r.servers = []*worldServer{{Server: s, node: self}}
		w.wire.serve(t, self.Addr, s.RPC())
	}
	t.Cleanup(func() { cancel(); w.actors.Wait() })
	for _, name := range regions {
		w.actors.Go(func() {
			if err := w.server(name).Run(ctx); err != nil {
				t.Error(err)
			}
		})
		w.join(node(name, "c1", starling.RoleCache), w.cacheActor())
		w.act(node(name, "m1", starling.RoleMachine), w.machineActor())
	}
	w.join(node("us", "w1", starling.RoleWorker), w.worker)
	time.Sleep(12 * time.Second) // the leaders are no longer new
	return w
}

func (w *farWorld) server(region string) *Server { return w.regions[region].servers[0].Server }

func (w *farWorld) farDialer(from starling.Node) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		far, err := w.wire.dialer(identity(from))(ctx, addr)
		if err != nil || addr == from.Addr {
			return far, err
		}
		cut := func() bool {
			region, _ := w.isolated.Load().(string)
			return region == from.Region || addr == node(region, "s1").Addr
		}
		near, middle := net.Pipe()
		go copyDelayed(far, middle, cut)
		go copyDelayed(middle, far, cut)
		return near, nil
	}
}

// copyDelayed copies with half a round trip of delay. After one loss the connection stays silent.
func copyDelayed(dst, src net.Conn, cut func() bool) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	var wg sync.WaitGroup
	wg.Go(func() {
		broken := false
		for p := range packets {
			time.Sleep(time.Until(p.due))
			if broken = broken || cut(); !broken {
				_, err := dst.Write(p.data)
				broken = err != nil
			}
		}
	})
	buf := make([]byte, 8<<10)
	for {
		n, err := src.Read(buf)
		if err != nil {
			break
		}
		packets <- packet{slices.Clone(buf[:n]), time.Now().Add(farRoundTrip / 2)}
	}
	close(packets)
	wg.Wait()
	_ = dst.Close()
}

// apply sets the spec of the app "web".
func (w *farWorld) apply(targets string, strategy starling.Strategy) {
	a := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	a.Deploy.Targets, a.Deploy.Strategy = targets, strategy
	a.SetDefaults()
	w.home(func(s *Server) error {
		_, err := s.propose(w.ctx, "ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: a})
		return err
	})
}

// deploy submits the commit whose SHA repeats digit.
func (w *farWorld) deploy(digit byte) string {
	return w.submit(starling.Submission{App: "web", SHA: string(slices.Repeat([]byte{digit}, 40))})
}

// wants reports whether a region's caches are told to hold an artifact.
func (w *farWorld) wants(region string, artifact starling.Digest) bool {
	return slices.ContainsFunc(w.server(region).leaderTerm().state.Wants().Wants, func(x rpc.Want) bool { return x.Artifact == artifact })
}
