package swarm

import (
	"maps"
	"slices"
	"testing"
	"time"
)

const stripeChunk, stripeChunks = 140_000, 200

var belowAB = Place{Branches: [2]Branch{{Parent: "a", Depth: 1}, {Parent: "b", Depth: 1}}, Order: 1}

// singleFetches replaces each FetchRun by its fetches.
func singleFetches(effects []Effect) (out []Effect) {
	for _, e := range effects {
		run, ok := e.(FetchRun)
		if !ok {
			out = append(out, e)
		}
		for _, q := range run.Requests {
			out = append(out, Fetch{Request: q})
		}
	}
	return out
}

// onTrees returns a peer that has begun blobA as a child of "a" and "b", unless edit changes that.
func onTrees(t *testing.T, edit func(*rig, *Begin)) *rig {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"cache"}})
	begin := Begin{Artifact: blobA, Chunks: equalChunks(stripeChunks, stripeChunk), Place: belowAB}
	if edit != nil {
		edit(r, &begin)
	}
	r.step(begin)
	r.step(Members{Artifact: blobA, Members: []Member{{Name: "a"}, {Name: "b"}, {Name: "self"}, {Name: "x"}}})
	return r
}

func (r *rig) left() bool {
	return slices.ContainsFunc(r.seen, func(e Effect) bool { relay, ok := e.(Relay); return ok && relay.Artifact == blobA && !relay.On })
}

// flow lets each parent send a chunk at its interval, until the peer leaves the trees or is done. A parent with a
// negative interval sends only heartbeats, and one with 0 nothing.
func (r *rig) flow(a, b time.Duration) {
	for !r.left() && len(r.open) > 0 && r.now < 5*time.Minute {
		r.pass(10 * time.Millisecond)
		for i, every := range []time.Duration{a, b} {
			parent := belowAB.Branches[i].Parent
			switch {
			case r.left() || every == 0 || r.count(from(parent)) == 0:
			case every > 0 && r.now%every == 0:
				r.got(from(parent))
			case r.now%PendingEvery == 0:
				r.step(Pending{Artifact: blobA, From: parent, Chunk: stripeChunks - 2 + i})
			}
		}
	}
}

func TestTreesNeedNoLinksAndAnnounceOnlyTheEnd(t *testing.T) {
	r := onTrees(t, func(r *rig, _ *Begin) { r.step(PeerUp{Peer: "x"}) })
	if a, b := r.count(from("a")), r.count(from("b")); a != stripeChunks/2 || b != stripeChunks/2 || r.count(cacheReq) > 0 {
		t.Fatalf("the parents are asked for %d and %d chunks", a, b)
	}
	r.hasAll("x", blobA, stripeChunks) // a machine that needs nothing
	r.flow(50*time.Millisecond, 50*time.Millisecond)
	r.step(Members{Artifact: blobA, Members: []Member{{Name: "a"}, {Name: "self"}}})
	r.pass(time.Second)
	_, done := find[Done](r.seen)
	_, dials := find[Connect](r.seen)
	first, _ := find[Announce](r.seen)
	if !done || dials || first.All.Count() != stripeChunks || r.left() {
		t.Errorf("done: %t, dials: %t, left the trees: %t; the first announcement is %+v", done, dials, r.left(), first)
	}
}

func TestLeavingTheTreesInTime(t *testing.T) {
	const ms, fast, heartbeats = time.Millisecond, 50 * time.Millisecond, -1
	for name, c := range map[string]struct {
		a, b, prepared time.Duration
		saturated      bool
		from, to       time.Duration // 0: it stays
	}{
		"a silent parent":                   {a: fast, from: time.Second, to: time.Second},
		"the same, short of CPU":            {a: fast, saturated: true, from: 2 * time.Second, to: 2 * time.Second},
		"heartbeats without chunks":         {a: fast, b: heartbeats, from: 1600 * ms, to: 2000 * ms},
		"a third of the other's rate":       {a: fast, b: 3 * fast, from: 1000 * ms, to: 1400 * ms},
		"the same after a slow preparation": {a: fast, b: 3 * fast, prepared: time.Second, from: 4000 * ms, to: 4600 * ms},
		"a tenth after an outage":           {a: fast, b: 10 * fast, prepared: time.Hour, from: 8 * time.Second, to: 11 * time.Second},
		"a third, short of CPU":             {a: fast, b: 3 * fast, saturated: true},
		"a tenth, short of CPU":             {a: fast, b: 10 * fast, saturated: true, from: 4 * time.Second, to: 6 * time.Second},
		"both at 10 Mbit/s":                 {a: 240 * ms, b: 240 * ms},
		"both at 1 Mbit/s":                  {a: 2400 * ms, b: 2400 * ms, from: 4 * time.Second, to: 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			r := onTrees(t, func(r *rig, b *Begin) {
				r.step(Load{Saturated: c.saturated})
				b.Prepared = c.prepared
			})
			if r.flow(c.a, c.b); r.left() != (c.to > 0) || r.left() && (r.now < c.from || r.now > c.to) {
				t.Errorf("left the trees: %t, after %s", r.left(), r.now)
			}
		})
	}
}

func TestWhatEndsTheTreesAtOnce(t *testing.T) {
	for name, event := range map[string]func(*rig){
		"the parent lacks a chunk": func(r *rig) { r.fail(from("a"), ReasonMissing) },
		"the parent lies": func(r *rig) {
			if _, effects := r.fail(from("b"), ReasonCorrupt); !slices.Contains(effects, Effect(Distrust{Peer: "b", Reason: corruptReason})) {
				r.t.Error("it is still trusted")
			}
		},
		"a neighbour uses the swarm": func(r *rig) { r.has("x", blobA, stripeChunks, 7) },
		"a chunk is lost":            func(r *rig) { r.step(Lost{Artifact: blobA, Chunks: []uint32{0}}) },
		"another download is urgent": func(r *rig) { r.step(Begin{Artifact: blobB, Chunks: equalChunks(1, kib), Priority: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := onTrees(t, nil)
			r.step(PeerUp{Peer: "x"})
			r.got(from("a"))
			event(r)
			_, announces := find[Announce](r.seen)
			if !r.left() || !announces || r.count(from("a"))+r.count(from("b")) > 0 {
				t.Fatalf("left the trees: %t, announces: %t, %d requests are open", r.left(), announces, len(r.open))
			}
			r.pass(time.Second)
			if _, dials := find[Connect](r.seen); !dials || r.count(cacheReq) == 0 {
				t.Errorf("dials: %t, %d requests to the cache", dials, r.count(cacheReq))
			}
		})
	}
}

func TestWhatNeverUsesTheTrees(t *testing.T) {
	for name, edit := range map[string]func(*rig, *Begin){
		"a large download": func(_ *rig, b *Begin) { b.Chunks = equalChunks(MaxTreeBytes>>20+1, 1<<20) },
		"a seed":           func(_ *rig, b *Begin) { b.Seed = true },
		"beside an urgent one": func(r *rig, _ *Begin) {
			r.step(Begin{Artifact: blobB, Chunks: equalChunks(1, kib), Priority: 1})
		},
		"below a liar": func(r *rig, _ *Begin) { r.p.source("b", false).distrusted = true },
		"beside many others": func(r *rig, _ *Begin) {
			for i := range byte(maxTreeDownloads) {
				r.step(Begin{Artifact: [32]byte{i}, Chunks: equalChunks(1, kib), Place: Place{Branches: [2]Branch{{Parent: "x"}}, Order: 1}})
			}
		},
	} {
		if r := onTrees(t, edit); !r.left() || r.count(from("a")) > 0 {
			t.Errorf("%s: children are told: %t, the parent is asked for %d chunks", name, r.left(), r.count(from("a")))
		}
	}
}

func TestStripesAreTheSameWhateverAMachineHolds(t *testing.T) {
	r := onTrees(t, func(_ *rig, b *Begin) {
		b.Chunks = b.Chunks[:6]
		b.Chunks[4], b.Have = b.Chunks[1], Bitmap{1}
	})
	var got []Request
	for _, e := range singleFetches(r.seen) {
		if f, ok := e.(Fetch); ok {
			got = append(got, Request{Chunk: f.Chunk, From: f.From})
		}
	}
	if want := []Request{{Chunk: 2, From: "a"}, {Chunk: 5, From: "a"}, {Chunk: 1, From: "b"}, {Chunk: 3, From: "b"}}; !slices.Equal(got, want) {
		t.Errorf("requests: %+v", got)
	}
}

func TestRepeatedChunkIsRequestedIfAnyCopyIsMissing(t *testing.T) {
	r := onTrees(t, func(_ *rig, b *Begin) {
		b.Chunks = b.Chunks[:3]
		b.Chunks[1], b.Chunks[2], b.Have = b.Chunks[0], b.Chunks[0], Bitmap{1}
	})
	if len(r.open) != 1 || r.count(from("a")) != 1 {
		t.Fatalf("requests: %v", r.open)
	}
	r.got(from("a")) // and the runner does not say that the third copy is held too
	if r.pass(checkEvery); !r.left() {
		t.Error("a chunk is missing that nobody brings")
	}
}

func TestRootAsksTheCachesInOrder(t *testing.T) {
	r := onTrees(t, asRoot)
	for want := 0; want < stripeChunks; want += 2 {
		if r.count(cacheReq) != min(maxCacheChunks, (stripeChunks-want)/2) || r.count(func(q Request) bool { return q.Origin && q.Chunk == want }) != 1 {
			t.Fatalf("chunk %d is next, and %d requests are at the cache", want, r.count(cacheReq))
		}
		r.pass(50 * time.Millisecond)
		r.got(cacheReq)
		r.got(from("b"))
	}
	if _, done := find[Done](r.seen); !done || r.left() {
		t.Errorf("done: %t, left the trees: %t", done, r.left())
	}
}

func TestEndCancelsTheStripes(t *testing.T) {
	r := onTrees(t, nil)
	if r.step(End{Artifact: blobA}); len(r.open) > 0 || r.left() {
		t.Errorf("%d requests are open; joined the swarm: %t", len(r.open), r.left())
	}
}

func TestRootGetsItsTurnBesideASwarmDownload(t *testing.T) {
	r := onTrees(t, func(r *rig, b *Begin) {
		r.step(Origins{Names: []string{"c1", "c2", "c3"}})
		r.begin(blobB, 1000)
		b.Place.Branches[0] = Branch{}
	})
	for range 6 {
		r.got(func(q Request) bool { return q.Artifact == blobB })
	}
	if r.count(func(q Request) bool { return q.Artifact == blobA && q.Origin }) == 0 {
		t.Error("the other download keeps all places at the caches")
	}
}

func TestRootAvoidsAFrozenCache(t *testing.T) {
	r := onTrees(t, func(r *rig, b *Begin) {
		r.step(Origins{Names: []string{"frozen", "good"}})
		b.Place.Branches[0], b.Prepared = Branch{}, 2*time.Second
	})
	for ; r.now < 3*time.Second; r.pass(10 * time.Millisecond) {
		for _, source := range []func(Request) bool{from("b"), func(q Request) bool { return q.From == "good" }} {
			if r.count(source) > 0 {
				r.got(source)
			}
		}
	}
	if _, done := find[Done](r.seen); !done || r.left() {
		t.Errorf("after 3 s, done: %t, left the trees: %t", done, r.left())
	}
}

func TestWhichSizesUseTheTrees(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		chunks, bytes, held, caches int
		want                        bool
	}{
		"64 MiB from two caches":        {64, mib, 0, 2, true},
		"more from two caches":          {65, mib, 0, 2, false},
		"as much, of which one is held": {65, mib, 1, 2, true},
		"1 GiB from one cache":          {1024, mib, 0, 1, true},
		"enough large chunks":           {3 * chunksPerHop, mib, 0, 1, true},
		"too few large chunks":          {3*chunksPerHop - 1, mib, 0, 1, false},
		"an update of few large chunks": {4, mib, 1, 1, true},
		"few small chunks":              {4, maxSmallChunkBytes, 0, 1, true},
		"nothing is missing":            {1, kib, 1, 1, false},
	} {
		for deep := range 2 {
			r := onTrees(t, func(r *rig, b *Begin) {
				r.step(Origins{Names: []string{"c1", "c2"}[:c.caches]})
				b.Chunks, b.Have, b.Place.Branches[deep].Depth = equalChunks(c.chunks, c.bytes), NewBitmap(c.chunks), 3
				if c.held > 0 {
					b.Have.Set(0)
				}
			})
			if got := slices.Contains(r.seen, Effect(Relay{Artifact: blobA, On: true, Order: 1})); got != c.want || r.left() == c.want {
				t.Errorf("%s: children are told to wait: %t, not to wait: %t", name, got, r.left())
			}
		}
	}
}

func TestRootThatIsAheadAsksForOneChunkAtATime(t *testing.T) {
	for tree, other := range []string{"b", "a"} {
		r := onTrees(t, func(r *rig, b *Begin) {
			r.step(Origins{Names: []string{"c1", "c2", "c3"}})
			b.Place.Branches[tree] = Branch{}
		})
		atFirst := r.count(cacheReq)
		for range 4 {
			r.got(cacheReq)
		}
		ahead := r.count(cacheReq)
		for r.count(from(other)) > 0 {
			r.got(from(other))
		}
		if alone := r.count(cacheReq); atFirst != 2 || ahead != 1 || alone != 2 || r.count(from("")) > 0 {
			t.Errorf("tree %d: %d requests at first, %d when ahead, %d once the other stripe is complete", tree, atFirst, ahead, alone)
		}
	}
}

func TestOnlyAParentsFailureEndsTheTreesAndOnlyOnce(t *testing.T) {
	r := onTrees(t, nil)
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(stripeChunks, stripeChunk), Place: belowAB})
	r.step(Failed{Artifact: blobA, From: "x", Reason: ReasonMissing})
	if r.step(Failed{Artifact: blobA, From: "a", Origin: true, Reason: ReasonMissing}); r.left() {
		t.Fatal("a repeated Begin or another source's failure ends the trees")
	}
	r.got(from("a"))
	r.pass(500 * time.Millisecond)
	if r.fail(from("a"), ReasonMissing); r.count(cacheReq) > 0 {
		t.Error("the caches are asked before the neighbours can answer")
	}
	if _, again := find[Relay](r.step(Lost{Artifact: blobA, Chunks: []uint32{0}})); again {
		t.Error("the trees are left twice")
	}
}

func TestRootWaitsInTheQueueOfItsOnlyCache(t *testing.T) {
	for parentAlive, wantLeft := range map[bool]bool{true: false, false: true} {
		r := onTrees(t, func(_ *rig, b *Begin) { b.Place.Branches[0], b.Prepared = Branch{}, time.Second })
		for r.now < 2*time.Second && !r.left() {
			if r.pass(checkEvery); parentAlive {
				r.step(Pending{Artifact: blobA, From: "b", Chunk: 1})
			}
		}
		if r.left() != wantLeft {
			t.Errorf("the other parent lives: %t; left the trees: %t", parentAlive, r.left())
		}
	}
}

func asRoot(_ *rig, b *Begin) { b.Place.Branches[0] = Branch{} }

// holdStripe gives the machine all chunks of one stripe.
func holdStripe(b *Begin, tree int) {
	b.Have = NewBitmap(stripeChunks)
	for c := tree; c < stripeChunks; c += 2 {
		b.Have.Set(c)
	}
}

func TestWhatDoesNotPreventTheTrees(t *testing.T) {
	others := func(n byte, place Place) func(*rig, *Begin) {
		return func(r *rig, _ *Begin) {
			for i := range n {
				r.step(Begin{Artifact: [32]byte{i}, Chunks: equalChunks(1, kib), Place: place})
			}
		}
	}
	for name, edit := range map[string]func(*rig, *Begin){
		"three others on the trees": others(3, Place{Branches: [2]Branch{{Parent: "x"}}, Order: 1}),
		"four others in the swarm":  others(4, Place{}),
		"a link to the parent":      func(r *rig, _ *Begin) { r.step(PeerUp{Peer: "a"}) },
		"a less urgent download":    func(r *rig, _ *Begin) { r.step(Begin{Artifact: blobB, Chunks: equalChunks(1, kib), Priority: -1}) },
		"a finished urgent one": func(r *rig, _ *Begin) {
			r.step(Begin{Artifact: blobB, Chunks: equalChunks(1, kib), Have: Bitmap{1}, Priority: 1})
		},
	} {
		if r := onTrees(t, edit); r.left() || r.count(from("a")) != stripeChunks/2 {
			t.Errorf("%s: left the trees: %t, the parent is asked for %d chunks", name, r.left(), r.count(from("a")))
		}
	}
}

func TestADownloadWithRequestsStaysInTheSwarm(t *testing.T) {
	if r := onTrees(t, func(r *rig, _ *Begin) { r.begin(blobA, stripeChunks) }); r.count(from("a")) > 0 {
		t.Errorf("the parent is asked for %d chunks", r.count(from("a")))
	}
}

func TestBecomingASeedCancelsTheStripes(t *testing.T) {
	r := onTrees(t, nil)
	if r.step(Begin{Artifact: blobA, Chunks: equalChunks(stripeChunks, stripeChunk), Seed: true}); len(r.open) > 0 {
		t.Errorf("%d requests are open", len(r.open))
	}
}

func TestAParentThatLacksAChunkStaysTrusted(t *testing.T) {
	_, effects := onTrees(t, nil).fail(from("a"), ReasonMissing)
	if got, ok := find[Distrust](effects); ok {
		t.Errorf("%+v", got)
	}
}

func TestStripesAreBalancedByBytes(t *testing.T) {
	r := onTrees(t, func(_ *rig, b *Begin) {
		b.Chunks = b.Chunks[:5]
		b.Chunks[1].Size *= 4
	})
	if a, b := r.count(from("a")), r.count(from("b")); a != 4 || b != 1 {
		t.Errorf("the parents are asked for %d and %d chunks", a, b)
	}
}

func TestRootIsIndependentOfTheSwarm(t *testing.T) {
	r := onTrees(t, func(r *rig, b *Begin) {
		r.begin(blobB, 100, numbered(3)...) // whose neighbours have not answered
		asRoot(r, b)
	})
	rootReq := func(q Request) bool { return q.Origin && q.Artifact == blobA }
	r.step(Members{Artifact: blobA, Members: rackedMembers(20)})
	r.pass(10 * time.Millisecond)
	if r.got(rootReq); r.count(rootReq) != 2 {
		t.Errorf("%d requests are at the cache", r.count(rootReq))
	}
	if r.fail(rootReq, ReasonBusy); r.left() {
		t.Error("a busy cache ends the trees")
	}
	for _, e := range r.seen {
		if run, ok := e.(FetchRun); ok && len(run.Requests) == 0 {
			t.Error("a run has no requests")
		} else if a, ok := e.(Announce); ok && a.Artifact == blobA {
			t.Errorf("%+v would end the neighbour's trees", a)
		}
	}
}

func TestRootKeepsTwoRequestsUnlessItIsFarAhead(t *testing.T) {
	for name, c := range map[string]struct {
		got, want int
		otherHeld bool
	}{
		"two chunks ahead":         {got: 2, want: 2},
		"three chunks ahead":       {got: 3, want: 1},
		"the other stripe is held": {got: 3, want: 2, otherHeld: true},
	} {
		r := onTrees(t, func(r *rig, b *Begin) {
			if asRoot(r, b); c.otherHeld {
				holdStripe(b, 1)
			}
		})
		for range c.got {
			r.got(cacheReq)
		}
		if r.count(cacheReq) != c.want {
			t.Errorf("%s: %d requests, want %d", name, r.count(cacheReq), c.want)
		}
	}
}

func TestRootAsksDistantCachesForMore(t *testing.T) {
	r, most := onTrees(t, func(r *rig, b *Begin) { r.step(Origins{Names: []string{"c1", "c2"}}); asRoot(r, b) }), 0
	for range 10 {
		for _, q := range slices.Collect(maps.Keys(r.open)) {
			if q.Origin {
				r.step(Answered{Request: q, After: 100 * time.Millisecond})
			}
		}
		r.pass(100 * time.Millisecond)
		r.got(from("b"))
		r.got(cacheReq)
		most = max(most, r.count(cacheReq))
	}
	if most <= 2 {
		t.Errorf("%d requests at most", most)
	}
}

func TestRootWithoutACacheLeavesAfterASecond(t *testing.T) {
	r := onTrees(t, func(r *rig, b *Begin) { r.step(Origins{}); asRoot(r, b) })
	if r.flow(0, -1); r.now != time.Second {
		t.Errorf("left after %s", r.now)
	}
}

func TestACompleteStripeDoesNotLag(t *testing.T) {
	r := onTrees(t, func(_ *rig, b *Begin) { holdStripe(b, 0) })
	if r.flow(0, 50*time.Millisecond); r.left() {
		t.Errorf("left after %s", r.now)
	}
}

func TestWhenAStripeIsSilentOrLags(t *testing.T) {
	const ms = time.Millisecond
	type action func(r *rig, last Request)
	heartbeat := func(r *rig, q Request) { r.step(Pending{Request: q}) }
	blocked := func(r *rig, q Request) { r.step(Pending{Request: q, Blocked: true}) }
	bytes := func(n, total int64) action {
		return func(r *rig, q Request) { r.step(FetchProgress{Request: q, Bytes: n, Total: total}) }
	}
	chunksOfA := func(n int, partial int64) action {
		return func(r *rig, q Request) {
			if q.From == "a" {
				for range n {
					r.got(from("a"))
				}
				bytes(partial, stripeChunk)(r, q)
			}
		}
	}
	// Both parents act every 100 ms in the period from since to until, and send heartbeats otherwise.
	for name, c := range map[string]struct {
		act                action
		since, until, left time.Duration
		smallTail          bool
	}{
		"heartbeats alone":                       {act: heartbeat, left: 3600 * ms},
		"the largest chunk sets the delay":       {act: heartbeat, smallTail: true, left: 3600 * ms},
		"blocked once":                           {act: blocked, since: 2000 * ms, until: 2000 * ms, left: 3800 * ms},
		"both blocked for the same second":       {act: blocked, until: 1000 * ms, left: 4600 * ms},
		"reports without bytes are silence":      {act: bytes(0, 0), until: time.Hour, left: 1000 * ms},
		"so are repeated reports":                {act: bytes(500, 0), until: time.Hour, left: 1000 * ms},
		"a part of a compressed chunk counts":    {act: bytes(5000, 7000), until: 100 * ms, left: 3000 * ms},
		"the other stripe's part counts":         {act: chunksOfA(10, 139_000), until: 100 * ms, left: 2600 * ms},
		"its rate counts from its first byte":    {act: chunksOfA(40, 0), since: 900 * ms, until: 900 * ms, left: 1600 * ms},
		"the rates fall while both stripes wait": {act: func(r *rig, q Request) { r.got(from(q.From)) }, until: 1000 * ms, left: 7800 * ms},
	} {
		r := onTrees(t, func(_ *rig, b *Begin) {
			if c.smallTail {
				b.Chunks[stripeChunks-2].Size, b.Chunks[stripeChunks-1].Size = kib, kib
			}
		})
		for r.pass(100 * ms); !r.left() && r.now < 20*time.Second; r.pass(100 * ms) {
			for i, parent := range []string{"a", "b"} {
				act := action(heartbeat)
				if c.since <= r.now && r.now <= c.until {
					act = c.act
				}
				act(r, Request{Artifact: blobA, From: parent, Chunk: stripeChunks - 2 + i})
			}
		}
		if r.now != c.left {
			t.Errorf("%s: left after %s, want %s", name, r.now, c.left)
		}
	}
}
