package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// offerAssets tells the app's store which releases' files the proxy is to serve.
func (p *app) offerAssets() {
	rec := p.state.Record()
	offer := &assets.Offer{Kept: rec.Offered(), Shown: rec.Shown(), Next: rec.Next()}
	if rec.Goal != nil {
		offer.Goal = &rec.Goal.Deploy
	}
	if rec.Running != nil {
		offer.Running = &rec.Running.Deploy
	}
	if !p.ops.assets.Set(offer) {
		return
	}
	p.a.run.work(func() {
		if err := p.ops.assets.Sync(); err != nil {
			p.log.Error("cannot update the app's assets, so only the running release answers for them", "error", err)
		}
	})
}

// prepareAssets stores the public files of a goal's release, whose image must be unpacked. A rollback goes on without them.
// So does a release whose files cannot be read, which its activation then repairs or reports.
func (o *appOps) prepareAssets(ctx context.Context, goal *starling.Goal) error {
	if len(goal.Deploy.Assets) == 0 {
		return nil
	}
	err := o.addAssets(ctx, goal)
	unreadable := errors.Is(err, starling.ErrCorrupt) || errors.Is(err, starling.ErrNotFound)
	if err != nil && ctx.Err() == nil && (unreadable || goal.EffectiveKind().GoesBack()) {
		o.warnOfAssets("deploy.assets: only this release answers for its files: " + err.Error())
		return nil
	}
	return err
}

func (o *appOps) warnOfAssets(warning string) {
	o.log.Warn(warning)
	fmt.Fprintln(o.out, "starling:", warning)
}

// prepareEarlier stores the public files of a release that was fetched only for them.
func (o *appOps) prepareEarlier(ctx context.Context, goal *starling.Goal) error {
	if err := o.unpackImage(ctx, goal); err != nil {
		return err
	}
	return o.addAssets(ctx, goal)
}

func (o *appOps) addAssets(ctx context.Context, goal *starling.Goal) error {
	rel, done, err := o.open(goal.Artifact)
	if err != nil {
		return err
	}
	defer done()
	sel, _ := starling.StoredSelector(goal.Deploy.Targets) // parsed well: it chose this machine
	job := repairJob{mender: o.mender, rel: rel, sel: sel}
	source := assets.FromManifest(rel.manifest, func(i int, buf []byte) ([]byte, error) {
		chunk, err := rel.read(rel.manifest.Chunks[i].Digest, buf)
		if errors.Is(err, starling.ErrCorrupt) || errors.Is(err, starling.ErrNotFound) { // a running app has changed a file, which must stay so
			if chunk, err = job.fetch(ctx, i, buf); err != nil {
				err = fmt.Errorf("%w, and cannot be fetched again: %w", starling.ErrCorrupt, err)
			}
		}
		return chunk, err
	})
	if c := o.containerOf(goal); c != nil {
		source = c.Files
	}
	warnings, err := o.assets.Add(ctx, goal.Artifact, &goal.Deploy, source)
	for _, warning := range warnings {
		o.warnOfAssets(warning)
	}
	return err
}

// noteOlderFiles finds the releases whose files are older than those of one that was used before them.
func (p *app) noteOlderFiles() {
	var older []starling.Digest
	var newest int64
	for _, e := range slices.Backward(p.state.Record().Releases) {
		if rel := p.releases[e.Artifact]; rel != nil && !e.Unused {
			if newest = max(newest, rel.manifest.Time); rel.manifest.Time < newest {
				older = append(older, e.Artifact)
			}
		}
	}
	p.ops.olderFiles.Store(&older)
}

// restoresFiles reports whether browsers may hold copies of a goal's files that have later dates. An image's files have
// their own dates, so every rollback counts.
func (o *appOps) restoresFiles(goal *starling.Goal) bool {
	older := o.olderFiles.Load()
	return goal.EffectiveKind().GoesBack() || older != nil && slices.Contains(*older, goal.Artifact)
}
