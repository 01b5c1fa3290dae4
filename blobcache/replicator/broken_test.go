package replicator

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestReplicationBesideBrokenCaches(t *testing.T) {
	for name, tc := range map[string]struct {
		frozen   bool // otherwise the neighbour answers, but fetches nothing
		excluded []string
		replicas int
		within   time.Duration
	}{
		"frozen":      {frozen: true, replicas: 2, within: 4 * time.Second},
		"idle":        {replicas: 2, within: 4 * time.Second},
		"excluded":    {excluded: []string{"us-0"}, replicas: 2, within: 2 * time.Second},
		"one replica": {excluded: []string{"us-0"}, replicas: 1, within: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := &world{network: newNetwork(t, false), regions: map[string]*testRegion{}}
				home, away := w.region("eu", 2), w.region("us", 2)
				artifact, m := home.release(t, 0, 12, nil)
				home.caches["eu-0"].stop()
				w.Freeze("eu-0")
				away.caches["us-0"].stop()
				if s := away.caches["us-0"].store; tc.frozen {
					w.Freeze("us-0")
				} else {
					w.serve("us-0", blobcache.NewServer(blobcache.ServerConfig{Region: "us", Source: s, Store: s, Logger: quiet()}))
				}
				for _, excluded := range [][]string{tc.excluded, nil} { // the end of an exclusion unpins nothing
					away.mu.Lock()
					away.wants.Excluded, away.wants.Replicas = excluded, tc.replicas
					away.mu.Unlock()
					away.want(rpc.Want{Artifact: artifact, Deployment: "d1", Sources: []rpc.Source{home.source()}})
					time.Sleep(tc.within)
					if pinned := away.caches["us-1"].store.Usage().PinnedBytes; pinned < m.Bytes() {
						t.Fatalf("the working cache has pinned %d of %d bytes", pinned, m.Bytes())
					}
				}
			})
		})
	}
}
