package agent

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// manifestBytes returns the size of an artifact's manifest on the network, for a machine that holds the bases.
func (r *region) manifestBytes(d starling.Digest, bases ...starling.Digest) int64 {
	r.t.Helper()
	server, n := r.serveBlobs(starling.Node{Name: "measured", Region: "here"}, r.store)
	client := blobcache.NewClient(r.endpoint(identityOf(machineNode("measuring"))).dialBlob)
	defer client.Close()
	if _, _, err := client.FetchManifest(r.t.Context(), n.Addr, blobcache.ManifestFetch{Artifact: d, Bases: bases, Read: r.store.Manifest}); err != nil {
		r.t.Fatal(err)
	}
	return server.OutBytes(d)
}

// prepareMS returns how long a download took to prepare. On virtual time that is the wait for its manifest.
func (m *machine) prepareMS(d starling.Digest) int64 {
	l := &m.agent.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.find(d).snapshot().Time[slices.Index(starling.Bounds[:], starling.BoundPrepare)].MS
}

// countedManifests counts the manifests that a cache has read.
type countedManifests struct {
	blobcache.Source
	n atomic.Int32
}

func (c *countedManifests) Manifest(ctx context.Context, d starling.Digest) ([]byte, error) {
	b, err := c.Source.Manifest(ctx, d)
	if err == nil {
		c.n.Add(1)
	}
	return b, err
}

// emptyFiles returns a manifest without chunks, which compresses to more than 3 kB.
func emptyFiles(version int64) (*starling.Manifest, starling.Digest) {
	m := &starling.Manifest{Version: starling.ManifestVersion, Time: version}
	for i := range 30 {
		m.Files = append(m.Files, starling.File{Path: fmt.Sprintf("%02d%x", i, noise(uint64(i), 112)), Kind: starling.KindFile, Mode: 0o644})
	}
	b, _ := m.Encode()
	return m, starling.DigestOf(b)
}

func TestManifestsComeFromPeers(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		cache := &countedManifests{Source: r.store}
		r.serveBlobs(starling.Node{Name: "cache-1", Region: "here", Roles: []starling.Role{starling.RoleCache}, Alive: true}, cache)
		var machines []*machine
		for i := range 14 {
			machines = append(machines, r.machine(fmt.Sprint("m", i)))
		}
		time.Sleep(5 * time.Second) // until all know each other
		for i, c := range []struct {
			late        time.Duration // from the goal until the cache has the manifest
			least, most int64         // bytes for a machine
			reads       int32         // with one of the base
		}{{0, 3000, 6000, 4}, {300 * time.Millisecond, 500, 1500, 5}, {2 * time.Second, 500, 1500, 5}} {
			seq := uint64(i + 1)
			manifest, d := emptyFiles(int64(seq))
			r.leader.setGoal(goal(seq, d))
			time.Sleep(c.late)
			r.publish(manifest)
			for _, m := range machines {
				rep := m.await(seq, starling.MachineHealthy)
				if n := rep.Bytes.CacheOut + rep.Bytes.Peer; n < c.least || n > c.most || c.late < manifestWait && m.prepareMS(d) > c.late.Milliseconds() {
					t.Errorf("release %d, %s: %d bytes in %d virtual ms", seq, m.node.Name, n, m.prepareMS(d))
				}
			}
			if n := cache.n.Swap(0); n > c.reads {
				t.Errorf("release %d: the cache read %d manifests", seq, n)
			}
		}
	})
}

// neverFetched is a machine whose download makes no progress.
type neverFetched struct{ blobcache.Source }

func (neverFetched) WaitManifest(ctx context.Context, _ starling.Digest) error {
	<-ctx.Done()
	return blobcache.ErrPending
}

func TestManifestWithoutTheParent(t *testing.T) {
	for name, wantMS := range map[string]int64{"cordoned": 0, "damaged": 0, "not fetching": 500, "silent": 1200, "stuck": 4000} {
		t.Run(name, func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, r *region) {
				r.startCache()
				manifest, d := emptyFiles(1)
				order := starling.Rendezvous(r.publish(manifest), []string{"a", "b", "c", "d", "e"}, 5)
				store, parent := blobcache.NewMemStore(1<<20), machineNode(order[0])
				for _, root := range order[:4] {
					r.serveBlobs(machineNode(root), store)
				}
				switch name {
				case "cordoned":
					r.leader.cordoned = order[:1]
				case "damaged":
					if err := store.PutManifest(t.Context(), d, []byte("damaged")); err != nil {
						t.Fatal(err)
					}
				case "silent":
					parent.Addr = r.endpoint(identityOf(parent)).addr()
					r.roster.set(parent)
				case "stuck":
					r.serveBlobs(parent, neverFetched{store})
				}
				m := r.machine(order[4])
				time.Sleep(5 * time.Second) // until it knows the others
				r.leader.setGoal(goal(1, d))
				if rep := m.await(1, starling.MachineHealthy); m.prepareMS(d) != wantMS || rep.Bytes.CacheOut == 0 {
					t.Errorf("%+v in %d virtual ms, want %d", rep.Bytes, m.prepareMS(d), wantMS)
				}
			})
		})
	}
}
