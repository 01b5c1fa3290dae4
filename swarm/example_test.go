package swarm_test

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// The caller passes events to Step, performs the effects that it returns, and reports their results as further
// events. Here a single machine downloads one chunk from a cache. With other members, the caller must also handle
// the remaining effects, such as Connect, Announce and WakeAt.
func ExamplePeer_Step() {
	artifact := starling.DigestOf([]byte("manifest"))
	chunks := []starling.Chunk{{Digest: starling.DigestOf([]byte("hello")), Size: 5}}
	peer := swarm.New(swarm.Config{Self: "web-1"})
	events := []swarm.Event{
		swarm.Origins{Names: []string{"cache-1"}},
		swarm.Begin{Artifact: artifact, Chunks: chunks},
		swarm.Members{Artifact: artifact, Members: []swarm.Member{{Name: "web-1"}}},
	}
	for now := time.Duration(0); len(events) > 0; now += time.Millisecond {
		for _, effect := range peer.Step(now, events[0]) {
			switch effect := effect.(type) {
			case swarm.Fetch:
				// Download, verify and store the chunk here, then report Got or Failed.
				fmt.Println("fetch chunk", effect.Chunk, "from", effect.From)
				events = append(events, swarm.Got{Request: effect.Request, Took: time.Millisecond})
			case swarm.Done:
				fmt.Println("done")
			}
		}
		events = events[1:]
	}
	// Output:
	// fetch chunk 0 from cache-1
	// done
}
