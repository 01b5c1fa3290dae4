package agent

import (
	"cmp"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// swarmRunner runs the swarm's brain: it feeds events to Step and executes the effects. The loop owns it; its workers
// send it events.
type swarmRunner struct {
	node    *starling.Node
	log     *slog.Logger
	run     *runner
	dial    SwarmDial
	blobs   blobs
	patcher *blobcache.Patcher
	fetched *sums[starling.SourceKind]

	newBrain    func() *swarm.Peer
	brain       *swarm.Peer
	trace       func(swarm.Record) // nil: none
	begun       time.Time          // zero of the brain's clock
	wake        *time.Timer
	progress    *time.Timer // see reportProgress
	progressDue bool
	load        *cpuload.Gauge
	saturated   bool          // as in the last swarm.Load
	todo        []swarm.Event // to be stepped next
	busy        bool          // step is under way

	about  starling.Digest           // what the step is about; zero: nothing alone
	faults int                       // met in steps
	barred map[starling.Digest]error // artifacts in whose swarms this machine takes no part, after a fault
	off    error                     // why it takes part in none; nil: it does

	machines   nodeList                  // live machines of the region, by name
	caches     nodeList                  // live caches
	parts      map[starling.Digest]*part // artifacts whose swarm the brain takes part in
	slots      map[starling.Digest]bool  // see trackSlots
	links      map[string]*link
	dials      map[string]*dialing
	fetches    map[swarm.Request]*chunkFetch
	downloads  map[starling.Digest]*download
	distrusted map[string]bool
	accused    accused
	catalog    *catalog
	ledger     *ledger
	meter      *meter
	restAfter  time.Duration

	targetLists map[string][]swarm.Member // results of targets by selector, until the members change or nothing is fetched
}

// step hands ev to the brain and executes the effects, until no event is left. A call
// during another one only queues ev.
func (f *swarmRunner) step(ev swarm.Event) {
	if f.off != nil {
		return
	}
	f.trackSlots(ev)
	if now := len(f.downloads) > 0 && f.load.Contended(); now != f.saturated {
		f.saturated, f.todo = now, append(f.todo, swarm.Load{Saturated: now})
	}
	f.todo = append(f.todo, ev)
	if f.busy {
		return
	}
	f.busy = true
	for len(f.todo) > 0 {
		ev := f.todo[0]
		f.todo = f.todo[1:]
		f.about = aboutOf(ev)
		now := time.Since(f.begun)
		effects := f.brain.Step(now, ev)
		if f.trace != nil {
			f.trace(swarm.Record{At: now, Event: ev, Effects: slices.Clone(effects)})
		}
		for _, e := range effects {
			f.execute(e)
		}
	}
	f.todo, f.busy = nil, false
}

func (f *swarmRunner) execute(e swarm.Effect) {
	switch e := e.(type) {
	case swarm.Connect:
		f.connect(e.Peer)
	case swarm.Disconnect:
		f.disconnect(e.Peer)
	case swarm.Announce:
		f.announce(e)
	case swarm.Fetch:
		f.fetch([]swarm.Request{e.Request}, bringing{wait: e.Wait})
	case swarm.FetchRun:
		f.fetch(e.Requests, bringing{order: e.Order})
	case swarm.Relay:
		f.relay(e)
	case swarm.CancelFetch:
		f.cancelFetch(e.Request)
	case swarm.Done:
		// Where apps share an artifact, what is complete may be another app's release.
		if d, p := f.downloads[e.Artifact], f.parts[e.Artifact]; d != nil && p != nil && d.rel == p.rel {
			d.log.Info("artifact fetched")
			d.seal()
		}
	case swarm.Distrust:
		f.distrust(e)
	case swarm.WakeAt:
		f.wake.Reset(max(0, e.At-time.Since(f.begun)))
	}
}

func (f *swarmRunner) distrust(e swarm.Distrust) {
	f.log.Warn("a download source is no longer trusted", "source", e.Peer, "cache", e.Origin, "reason", e.Reason)
	f.accused.add(e)
	f.ledger.distrust(e)
	if e.Origin {
		return
	}
	f.distrusted[e.Peer] = true
	f.disconnect(e.Peer)
}

// part is this machine's in one artifact's swarm, and what the brain was told of that.
type part struct {
	rel     *release
	sel     starling.Selector
	members []swarm.Member
	whole   time.Time // since when all is had, and nobody is dialled for it; zero: it is not
	resting bool      // the brain does not take part just now
	queued  bool      // resting until a slot is free
}

// tellMembers tells the brain who takes part, if that is news.
func (f *swarmRunner) tellMembers(artifact starling.Digest, p *part) {
	if !p.whole.IsZero() {
		return
	}
	if now := f.membersOf(p); p.members == nil || !slices.Equal(now, p.members) {
		p.members = now
		f.step(swarm.Members{Artifact: artifact, Members: now})
	}
}

// membersOf lists the machines that fetch the same chunks.
func (f *swarmRunner) membersOf(p *part) []swarm.Member {
	if !p.rel.perArch {
		return f.targets(p.sel)
	}
	return slices.DeleteFunc(slices.Clone(f.targets(p.sel)), func(m swarm.Member) bool { return !f.sharesChunks(p.rel.artifact, m.Name) })
}

// sharesChunks reports whether a peer has the same chunks for an artifact as this machine.
func (f *swarmRunner) sharesChunks(artifact starling.Digest, peer string) bool {
	if p := f.parts[artifact]; p == nil || !p.rel.perArch {
		return true
	}
	n, _ := f.machines.find(peer)
	return n.Tags[starling.TagArch] == runtime.GOARCH
}

// begin has the brain take part in an artifact's swarm. The machines that sel
// chooses are the others.
func (f *swarmRunner) begin(r *release, sel starling.Selector) {
	if f.refuses(r.artifact) != nil {
		return
	}
	u, _ := f.catalog.urgency(r.artifact)
	p := &part{rel: r, sel: sel}
	f.parts[r.artifact] = p
	if !f.freeSlot(r.artifact) {
		p.resting, p.queued = true, true
		return
	}
	damaged := f.downloads[r.artifact] == nil && !r.tree.Complete() // nobody fetches what it lacks, so the brain must not ask for it
	begin := swarm.Begin{Artifact: r.artifact, Chunks: r.manifest.Chunks, Have: haveOf(r), Priority: u.Priority, Seed: damaged}
	if d := f.downloads[r.artifact]; d != nil && d.rel == r {
		begin.Place, begin.Prepared = d.place(f.membersOf(p)), time.Since(d.startedAt)
		if begin.Place.Order == 0 {
			f.relay(swarm.Relay{Artifact: r.artifact})
		}
	}
	f.step(begin)
	if f.downloads[r.artifact] == nil && !damaged { // a restart or rollback of a whole cell must not open links everywhere
		p.whole = time.Now()
	}
	f.tellMembers(r.artifact, p)
}

// taking reports whether the brain takes part in an artifact's swarm.
func (f *swarmRunner) taking(artifact starling.Digest) bool { return f.parts[artifact] != nil }

// end has the brain forget an artifact.
func (f *swarmRunner) end(artifact starling.Digest) {
	if f.taking(artifact) {
		f.dropFrames(f.parts[artifact].rel) // it stays for a rollback, and never comes to rest
		delete(f.parts, artifact)
		f.step(swarm.End{Artifact: artifact})
	}
}

func haveOf(r *release) swarm.Bitmap {
	have := swarm.NewBitmap(len(r.manifest.Chunks))
	for i := range r.manifest.Chunks {
		if r.tree.Has(i) {
			have.Set(i)
		}
	}
	return have
}

func sortedKeys[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

func newSwarmRunner(a *Agent, from blobs) *swarmRunner {
	f := &swarmRunner{
		fetched: &a.fetched, load: a.conf.Load,
		node: &a.conf.Node, log: a.log, run: a.run, dial: a.conf.DialSwarm, blobs: from, catalog: a.catalog, patcher: blobcache.NewPatcher(),
		trace: a.conf.Trace, begun: time.Now(), wake: time.NewTimer(time.Hour), progress: time.NewTimer(time.Hour), barred: map[starling.Digest]error{},
		newBrain: func() *swarm.Peer {
			return swarm.New(swarm.Config{Self: a.conf.Node.Name, MaxInFlightBytes: maxInFlightBytes(a.download.Cap())})
		},
		targetLists: map[string][]swarm.Member{}, parts: map[starling.Digest]*part{},
		links: map[string]*link{}, dials: map[string]*dialing{}, fetches: map[swarm.Request]*chunkFetch{},
		downloads: map[starling.Digest]*download{}, distrusted: map[string]bool{}, slots: map[starling.Digest]bool{},
		accused: accused{}, ledger: &a.ledger, meter: a.meter, restAfter: cmp.Or(a.conf.restAfter, defaultRestAfter),
	}
	f.brain = f.newBrain()
	f.wake.Stop()
	f.progress.Stop()
	return f
}
