//go:build linux

package artifactcmd

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/internal/builds/basestore"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	pushCacheVariable    = "STARLING_PUSH_CACHE_SIZE"
	defaultPushCacheSize = "2GiB"
)

// openBases opens the user's store of patch bases. It returns nil if the push keeps none.
func openBases(env command.Env, app string) (*basestore.Store, error) {
	if app == "" || env(pushCacheVariable) == "0" {
		return nil, nil
	}
	limit, err := units.ParseBytes(pushCacheVariable, cmp.Or(env(pushCacheVariable), defaultPushCacheSize))
	if err != nil {
		return nil, err
	}
	dir := basesDir(env)
	if dir == "" {
		return nil, nil
	}
	return basestore.OpenShare(dir, limit)
}

// basesDir returns the directory of the user's patch bases, or "" if the user has no home.
func basesDir(env command.Env) string {
	dir := env("XDG_CACHE_HOME")
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(env("HOME"), ".cache")
	}
	if !filepath.IsAbs(dir) {
		return ""
	}
	return filepath.Join(dir, "starling", "bases")
}

// appRelease is an artifact of an app. It is zero if there is none, if it is lost, or if the token may not read it;
// none of these may fail a push.
type appRelease struct {
	digest   starling.Digest
	manifest *starling.Manifest
}

// releaseReader reads the manifests of earlier artifacts, from the local store if it can.
type releaseReader struct {
	*client.Client
	store *basestore.Store // may be nil
}

// runningRelease returns the release that an app runs. It does not download known again.
func (c releaseReader) runningRelease(ctx context.Context, app string, known appRelease) appRelease {
	if app == "" {
		return appRelease{}
	}
	ctx, cancel := context.WithTimeout(ctx, runningManifestTimeout)
	defer cancel()
	switch goal, err := c.Goal(ctx, app); {
	case err != nil || goal.Artifact.IsZero():
		return appRelease{}
	case goal.Artifact == known.digest:
		return known
	default:
		return c.readRelease(ctx, goal.Artifact)
	}
}

// lastRelease returns the release to patch against: the running one, which machines have too, or else the app's newest.
func (c releaseReader) lastRelease(ctx context.Context, app string) appRelease {
	ctx, cancel := context.WithTimeout(ctx, runningManifestTimeout)
	defer cancel()
	if running := c.runningRelease(ctx, app, appRelease{}); app == "" || running.manifest != nil {
		return running
	}
	all, err := c.Artifacts(ctx)
	i := slices.IndexFunc(all, func(a *starling.Artifact) bool { return a.App == app })
	if err != nil || i < 0 {
		return appRelease{}
	}
	return c.readRelease(ctx, all[i].Digest)
}

func (c releaseReader) readRelease(ctx context.Context, d starling.Digest) appRelease {
	if kept, err := c.store.Get(d); err == nil {
		if m, err := starling.DecodeManifest(kept); err == nil {
			return appRelease{d, m}
		}
	}
	if _, m, err := fetchManifest(ctx, c.Client, d.String()); err == nil {
		return appRelease{d, m}
	}
	return appRelease{}
}

// tree returns the release's files for an architecture, or nil.
func (r appRelease) tree(arch string) *starling.Manifest {
	if r.manifest != nil {
		if m, err := r.manifest.ForArch(arch); err == nil {
			return m
		}
	}
	return nil
}
