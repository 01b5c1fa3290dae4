package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

func TestAStripeThatIsNotReadExcusesItsSourceForOthers(t *testing.T) {
	var excused []swarm.Request
	f := &swarmRunner{brain: swarm.New(swarm.Config{}), fetches: map[swarm.Request]*chunkFetch{}, progress: time.NewTimer(time.Hour), wake: time.NewTimer(time.Hour)}
	f.trace = func(r swarm.Record) {
		if p, ok := r.Event.(swarm.Pending); ok && p.Blocked {
			excused = append(excused, p.Request)
		}
	}
	stripe := func(artifact byte, from string) *chunkFetch {
		run := &fetchRun{}
		for i := range 2 {
			c := &chunkFetch{request: swarm.Request{Artifact: starling.Digest{artifact}, Chunk: i, From: from}, run: run}
			f.fetches[c.request], run.chunks = c, append(run.chunks, c)
		}
		return run.chunks[0]
	}
	writing, waiting := stripe(1, "a"), stripe(2, "a")
	stripe(2, "b")
	writing.progress.Total.Store(10)
	for _, received := range []int64{5, 5, 10} {
		writing.progress.Bytes.Store(received)
		if f.reportProgress(); len(excused) > 0 {
			t.Fatalf("after %d bytes: %+v", received, excused)
		}
	}
	if f.reportProgress(); !slices.Equal(excused, []swarm.Request{waiting.request}) {
		t.Errorf("excused %+v", excused)
	}
}
