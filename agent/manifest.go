package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// getManifest returns the verified manifest of a download, from this machine or from one of the sources.
func getManifest(ctx context.Context, d *download, sources []starling.Node) (m *starling.Manifest, payload, envelope []byte, err error) {
	if envelope, err = d.f.catalog.envelope(d.artifact); err == nil { // another app has it
		if m, payload, err = d.verify(envelope, d.artifact); err == nil {
			return m, payload, envelope, nil
		}
	}
	var problems []error
	for _, n := range sources {
		if m, payload, envelope, err = manifestFrom(ctx, d, n); err == nil {
			d.offer(m)
			return m, payload, envelope, nil
		}
		if ctx.Err() != nil {
			return nil, nil, nil, ctx.Err()
		}
		problems = append(problems, fmt.Errorf("%s: %w", n.Name, err))
	}
	if len(problems) == 0 {
		return nil, nil, nil, fmt.Errorf("get manifest: no cache or peer is available: %w", starling.ErrUnavailable)
	}
	return nil, nil, nil, fmt.Errorf("get manifest: %w", errors.Join(problems...))
}

func manifestFrom(ctx context.Context, d *download, n starling.Node) (m *starling.Manifest, payload, envelope []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	if envelope, err = d.f.blobs.GetManifest(ctx, n.Addr, d.artifact); err != nil {
		return nil, nil, nil, err
	}
	if m, payload, err = d.verify(envelope, d.artifact); err != nil {
		return nil, nil, nil, err
	}
	return m, payload, envelope, nil
}

// manifestSources lists the nodes to ask for a manifest: caches first, then some machines that match sel. Each group is
// shuffled to spread the load.
func (f *swarmRunner) manifestSources(sel starling.Selector) []starling.Node {
	var caches, machines []starling.Node
	for _, n := range f.caches {
		caches = append(caches, n)
	}
	for _, n := range f.machines {
		if n.Name != f.node.Name && !f.distrusted[n.Name] && sel.Matches(&n) {
			machines = append(machines, n)
		}
	}
	for _, nodes := range [][]starling.Node{caches, machines} {
		rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	}
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	out := append(caches[:min(len(caches), maxManifestSources/2)], machines...)
	return out[:min(len(out), maxManifestSources)]
}
