package servertest

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
)

// A sample has the first few scenarios of each package, because they run the same goroutines as the others.
const sampledFarWorlds = 3

var farWorlds atomic.Int32

const (
	FarRoundTrip = 160 * time.Millisecond
	farCommit    = 5 * time.Millisecond
)

// FarWorld runs the regions ap, eu and us, FarRoundTrip apart, inside a synctest bubble. Each has a server, a cache
// and a machine. us is the home and has the worker.
type FarWorld struct {
	*World
	Rafts    map[string]*soloRaft
	Isolated atomic.Value // name of the region whose links drop everything
}

// slowRaft takes farCommit for each commit.
type slowRaft struct{ *soloRaft }

func (r slowRaft) Propose(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error) {
	time.Sleep(farCommit)
	return r.soloRaft.Propose(ctx, cmds...)
}

func NewFarWorld(t *testing.T) *FarWorld {
	if farWorlds.Add(1) > sampledFarWorlds {
		testenv.NotInSample(t)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &FarWorld{World: &World{T: t, Ctx: ctx, Wire: NewWire(), Regions: map[string]*worldRegion{}}, Rafts: map[string]*soloRaft{}}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets the links drain after the servers have closed
	regions := []string{"ap", "eu", "us"}
	for _, name := range regions {
		self, fsm := Node(name, "s1", starling.RoleServer), raftfsm.New(name)
		r := &worldRegion{Name: name, Members: newMemberList(self), Blobs: newMemBlobs()}
		others := map[string][]string{}
		for _, other := range regions {
			if other != name {
				others[other] = []string{Node(other, "s1").Addr}
			}
		}
		w.Regions[name], w.Rafts[name] = r, newSoloRaft(self.Name, self.Addr, fsm)
		s, err := server.New(server.Config{
			Region: name, Name: self.Name, Raft: slowRaft{w.Rafts[name]}, FSM: fsm, Members: r.Members, Blobs: r.Blobs,
			Regions: others, DialControl: w.farDialer(self), Sign: envelope, FeedSigner: unsigned, SealKeys: SealedWith(name[:1]), Settle: -1,
		})
		if err != nil {
			t.Fatal(err)
		}
		r.Servers = []*WorldServer{{Server: s, Node: self}}
		w.Wire.Serve(t, self.Addr, s.RPC())
	}
	t.Cleanup(func() { cancel(); w.actors.Wait() })
	for _, name := range regions {
		w.actors.Go(func() {
			if err := w.Server(name).Run(ctx); err != nil {
				t.Error(err)
			}
		})
		w.Join(Node(name, "c1", starling.RoleCache), w.CacheActor())
		w.Act(Node(name, "m1", starling.RoleMachine), w.MachineActor())
	}
	w.Join(Node("us", "w1", starling.RoleWorker), w.Worker)
	time.Sleep(12 * time.Second) // the leaders are no longer new
	return w
}

func (w *FarWorld) Server(region string) *server.Server { return w.Regions[region].Servers[0].Server }

func (w *FarWorld) farDialer(from starling.Node) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		far, err := w.Wire.Dialer(Identity(from))(ctx, addr)
		if err != nil || addr == from.Addr {
			return far, err
		}
		cut := func() bool {
			region, _ := w.Isolated.Load().(string)
			return region == from.Region || addr == Node(region, "s1").Addr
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
		packets <- packet{slices.Clone(buf[:n]), time.Now().Add(FarRoundTrip / 2)}
	}
	close(packets)
	wg.Wait()
	_ = dst.Close()
}

// Apply sets the spec of the app "web".
func (w *FarWorld) Apply(targets string, strategy starling.Strategy) {
	a := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	a.Deploy.Targets, a.Deploy.Strategy = targets, strategy
	a.SetDefaults()
	w.Home(func(s *server.Server) error {
		_, err := s.Replica.Propose(w.Ctx, "ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: a})
		return err
	})
}

// Deploy submits the commit whose SHA repeats digit.
func (w *FarWorld) Deploy(digit byte) string {
	return w.Submit(starling.Submission{App: "web", SHA: string(slices.Repeat([]byte{digit}, 40))})
}

// Wants reports whether a region's caches are told to hold an artifact.
func (w *FarWorld) Wants(region string, artifact starling.Digest) bool {
	return slices.ContainsFunc(w.Server(region).Replica.LeaderTerm().State.Wants().Wants, func(x rpc.Want) bool { return x.Artifact == artifact })
}
