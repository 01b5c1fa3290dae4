package swarm

import (
	"slices"
	"testing"
	"time"
)

const smallChunk, runTestChunks = 140_000, 200

// withSeed returns a peer whose neighbour "seed" has the first chunks of an artifact, and whose neighbour "empty" has none.
func withSeed(t *testing.T, cfg Config, size, offered int, load Load) *rig {
	r := newRig(t, cfg)
	r.step(load)
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(runTestChunks, size)})
	r.begin(blobA, runTestChunks, "seed", "empty")
	r.has("empty", blobA, runTestChunks)
	chunks := make([]int, offered)
	for i := range chunks {
		chunks[i] = i
	}
	r.has("seed", blobA, runTestChunks, chunks...)
	return r
}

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

// deliver answers all fetches in order, one in each interval. It counts requests and announcements.
func (r *rig) deliver(interval time.Duration) (requests, announcements int) {
	for i := 0; i < len(r.seen); i++ {
		if a, ok := r.seen[i].(Announce); ok {
			announcements += min(len(a.Chunks), 1)
		}
		for k, e := range singleFetches(r.seen[i : i+1]) {
			if f, ok := e.(Fetch); ok {
				if k == 0 {
					requests++
				}
				r.now += interval
				r.got(func(q Request) bool { return q == f.Request })
			}
		}
	}
	return requests, announcements
}

func TestRunsFollowTheLink(t *testing.T) {
	const at10Mbit, at200Mbit = 112 * time.Millisecond, 5600 * time.Microsecond
	for name, c := range map[string]struct {
		runs          bool
		size, offered int
		interval      time.Duration
		saturated     bool
		together      bool
	}{
		"a slow link":           {true, smallChunk, runTestChunks, at10Mbit, false, false},
		"a fast link":           {true, smallChunk, runTestChunks, at200Mbit, false, true},
		"short of CPU":          {true, smallChunk, runTestChunks, 32 * time.Millisecond, true, true},
		"as fast, with CPU":     {true, smallChunk, runTestChunks, 32 * time.Millisecond, false, false},
		"busy, but keeping up":  {true, smallChunk, 3, at10Mbit, true, false},
		"large chunks":          {true, 1 << 20, runTestChunks, at200Mbit, true, false},
		"a runner without runs": {false, smallChunk, runTestChunks, at200Mbit, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := withSeed(t, Config{Runs: c.runs}, c.size, c.offered, Load{Saturated: c.saturated})
			requests, announcements := r.deliver(c.interval)
			if held, _ := r.p.Progress(blobA); held != c.offered {
				t.Fatalf("%d of %d chunks arrived", held, c.offered)
			}
			if c.together && max(requests, announcements) > c.offered/3 || !c.together && requests != c.offered {
				t.Errorf("%d chunks took %d requests and %d announcements", c.offered, requests, announcements)
			}
			r.pass(maxAnnounceDelay)
			announced := 0
			for _, e := range r.seen {
				if a, ok := e.(Announce); ok && a.To == "empty" {
					announced += len(a.Chunks)
				}
			}
			if announced != c.offered {
				t.Errorf("%d of %d chunks were announced", announced, c.offered)
			}
		})
	}
}

// withRun returns a saturated peer whose first chunk from "seed" took the given time.
func withRun(t *testing.T, took time.Duration) *rig {
	r := withSeed(t, Config{Runs: true}, smallChunk, runTestChunks, Load{Saturated: true})
	if n := r.count(from("seed")); n != 1 {
		t.Fatalf("an unmeasured peer is asked for %d chunks", n)
	}
	r.now += took
	r.got(from("seed"))
	return r
}

func TestSlowPeerGetsNoRun(t *testing.T) {
	if n := withRun(t, 560*time.Millisecond).count(from("seed")); n > minDepthChunks {
		t.Errorf("a peer at 2 Mbit/s is asked for %d chunks", n)
	}
}

func TestMissingRunIsOneSuspicion(t *testing.T) {
	r := withRun(t, 5*time.Millisecond)
	run, _ := find[FetchRun](r.seen)
	for _, asked := range run.Requests {
		r.fail(func(q Request) bool { return q == asked }, ReasonMissing)
	}
	if got := r.p.peers["seed"].suspicions; got != 1 {
		t.Errorf("%d suspicions after a run of %d", got, len(run.Requests))
	}
}

func TestStalledRunMovesToAnotherPeer(t *testing.T) {
	r := withRun(t, 5*time.Millisecond)
	if n := r.count(from("seed")); n != MaxRunChunks {
		t.Fatalf("the run has %d chunks", n)
	}
	r.hasAll("empty", blobA, runTestChunks)
	for r.count(from("empty")) > 0 {
		r.now += 5 * time.Millisecond
		r.got(from("empty"))
	}
	if !slices.Contains(r.seen, Effect(Done{Artifact: blobA})) || len(r.open) > 0 {
		t.Errorf("not done after %s, with %d requests open", r.now, len(r.open))
	}
}
