package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of asking one source for a manifest.
const (
	manifestTimeout        = 30 * time.Second
	awaitedManifestTimeout = 5 * time.Second        // replaces manifestTimeout for a source that is awaited
	manifestWait           = 500 * time.Millisecond // for which a source holds a request: it may get the goal later than this machine
	manifestAnswerTimeout  = time.Second            // beyond manifestWait, after which the source counts as unreachable
	maxManifestWaits       = 8                      // while the source answers that it is fetching
)

// getManifest returns the verified manifest of a download, from this machine or from one of the sources.
func getManifest(ctx context.Context, d *download, sources []manifestSource) (m *starling.Manifest, payload, envelope []byte, err error) {
	if envelope, err = d.f.catalog.envelope(d.artifact); err == nil { // from another app, or an earlier attempt
		if m, payload, err = d.verify(envelope, d.artifact); err == nil {
			return m, payload, envelope, nil
		}
	}
	var caches, all []string
	for _, n := range sources {
		if all = append(all, n.Addr); n.cache && !n.await {
			caches = append(caches, n.Addr)
		}
	}
	err = blobcache.PreferResponsive(ctx, func(ctx context.Context) (err error) {
		m, payload, envelope, err = fetchManifest(ctx, d, sources)
		return err
	}, caches, all)
	return m, payload, envelope, err
}

func fetchManifest(ctx context.Context, d *download, sources []manifestSource) (m *starling.Manifest, payload, envelope []byte, err error) {
	var problems []error
	for _, n := range sources {
		var moved int64
		if envelope, moved, err = envelopeFrom(ctx, d, n); err == nil {
			m, payload, err = d.verify(envelope, d.artifact)
		}
		if err == nil {
			d.f.catalog.setIncoming(d.artifact, envelope)
			d.f.run.post(manifestFetched{d: d, from: n, moved: moved})
			d.offer(m)
			return m, payload, envelope, nil
		}
		if ctx.Err() != nil {
			return nil, nil, nil, ctx.Err()
		}
		if n.await { // the other sources explain a failure
			d.log.Debug("the awaited manifest did not arrive", "from", n.Name, "error", err)
			continue
		}
		problems = append(problems, fmt.Errorf("%s: %w", n.Name, err))
	}
	if len(problems) == 0 {
		return nil, nil, nil, fmt.Errorf("get manifest: no cache or peer is available: %w", starling.ErrUnavailable)
	}
	return nil, nil, nil, fmt.Errorf("get manifest: %w", errors.Join(problems...))
}

// envelopeFrom fetches a download's envelope, if possible as a patch against one of the app's releases.
func envelopeFrom(ctx context.Context, d *download, n manifestSource) (envelope []byte, moved int64, err error) {
	timeout := manifestTimeout
	if n.await {
		timeout = awaitedManifestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if n.await {
		if err := awaitManifest(ctx, d, n.Addr); err != nil {
			return nil, 0, err
		}
	}
	want := blobcache.ManifestFetch{Artifact: d.artifact, Read: source{catalog: d.f.catalog}.Manifest, Patcher: d.f.patcher}
	for _, old := range d.olds {
		want.Bases = append(want.Bases, old.artifact)
	}
	return d.f.blobs.FetchManifest(ctx, n.Addr, want)
}

// awaitManifest waits in short requests, so that an unreachable source is soon told from one that is still fetching.
func awaitManifest(ctx context.Context, d *download, addr string) (err error) {
	for range maxManifestWaits {
		ctx, cancel := context.WithTimeout(ctx, manifestWait+manifestAnswerTimeout)
		err = d.f.blobs.AwaitManifest(ctx, addr, d.artifact, manifestWait)
		cancel()
		if !errors.Is(err, blobcache.ErrPending) {
			break
		}
	}
	return err
}

// manifestFetched counts the bytes that were received for a manifest.
type manifestFetched struct {
	light
	d     *download
	from  manifestSource
	moved int64
}

func (e manifestFetched) owner() *app { return e.d.app }

func (e manifestFetched) apply() {
	kind := e.d.stats.gotManifest(&e.from.Node, e.from.cache, e.moved)
	e.d.bytes = e.d.bytes.From(kind, e.moved)
	e.d.f.fetched.add(kind, e.moved)
}

// The machines that fetch an artifact form a tree for its manifest, in their rendezvous order. The roots ask a cache,
// and the others their parent. A parent always precedes its children in that order, so machines that disagree about the
// members cannot wait for each other. A cell of 1,500 machines has four levels.
const (
	manifestRoots      = 4
	manifestChildren   = 8
	maxManifestSources = 8 // asked in one round, besides the one that is awaited
)

// manifestSource is a node to ask for a manifest.
type manifestSource struct {
	starling.Node
	cache bool
	await bool // the request waits for the manifest to arrive there
}

// manifestSources lists the nodes to ask for a download's manifest: its parent unless this machine is a root, then
// caches, then some machines. Each group is shuffled to spread the load.
func (d *download) manifestSources() []manifestSource {
	f := d.f
	idle := map[string]bool{}
	if learned := d.app.a.learned; learned != nil {
		for _, name := range learned.idle {
			idle[name] = true
		}
	}
	machines := make(nodeList, 0, len(f.machines))
	fetching := append(make([]string, 0, len(f.machines)+1), f.node.Name)
	for _, n := range f.machines {
		if n.Name != f.node.Name && !f.distrusted[n.Name] && d.sel.Matches(n) {
			machines = append(machines, n)
			if !idle[n.Name] {
				fetching = append(fetching, n.Name)
			}
		}
	}
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	caches := sampleSources(slices.Clone(f.caches), maxManifestSources/2, true)
	out := slices.Concat(caches, sampleSources(machines, maxManifestSources-len(caches), false))
	order := starling.Rendezvous(d.artifact, fetching, len(fetching))
	if i := slices.Index(order, f.node.Name); i >= manifestRoots {
		parent, _ := f.machines.find(order[(i-manifestRoots)/manifestChildren])
		return slices.Insert(out, 0, manifestSource{Node: parent, await: true})
	}
	if len(caches) > 0 { // it waits only if no cache has the manifest yet
		return slices.Insert(out, len(caches), manifestSource{Node: caches[0].Node, cache: true, await: true})
	}
	return out
}

// sampleSources draws up to n nodes at random. It overwrites the list.
func sampleSources(nodes nodeList, n int, cache bool) []manifestSource {
	out := make([]manifestSource, min(n, len(nodes)))
	for i := range out {
		j := i + rand.IntN(len(nodes)-i)
		out[i] = manifestSource{Node: *nodes[j], cache: cache}
		nodes[j] = nodes[i]
	}
	return out
}
