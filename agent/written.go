package agent

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxSearches      = 4 // concurrent searches for written files
	searchTimeout    = time.Second
	maxAsideFiles    = 1000
	maxWrittenPaths  = 5
	maxWrittenLength = 200 // bytes of a reported path
	// preparedName is an empty file in a release's directory, written when its pre-hook has ended.
	preparedName = "prepared"
	// stoppedName is an empty file in the directory of a release that was running when its app was stopped or drained.
	stoppedName = "stopped"
	stampsName  = "stamps" // package artifact writes it when a tree is finished
)

var rotatedLogRE = lazyregexp.New(`\.log[.-][\d-]+(\.gz)?$`)

// disposable reports whether a file or directory holds caches, dependencies or logs, judging by its name. Those are removed with their release.
func disposable(name string) bool {
	switch name {
	case "__pycache__", "cache", ".cache", "node_modules", "site-packages", ".npm", ".next", ".nuxt":
		return true
	}
	if strings.TrimLeft(name, "0123456789") == ".log" { // the write-ahead log of LevelDB and its relatives
		return false
	}
	name = rotatedLogRE().ReplaceAllString(name, ".log")
	extension := filepath.Ext(strings.TrimLeft(name, ".")) // a directory called .tmp may hold a database
	return slices.Contains([]string{".pyc", ".pid", ".lock", ".log", ".tmp"}, extension) || strings.HasSuffix(name, "-shm")
}

// markStopped lets a release keep its own files when it starts again, as it does in a restart.
func (o *appOps) markStopped(running *starling.Goal) {
	if running == nil {
		return
	}
	if err := os.WriteFile(filepath.Join(o.dir.release(running.Artifact), stoppedName), nil, 0o600); err != nil {
		o.log.Warn("cannot record the stop; the next start sets the release's own files aside", "error", err)
	}
}

// resumesStopped reports whether the release starts again after a stop or a drain, and so keeps the files that it has written.
// One with a pre-hook does not, because the hook may fail on the files of its earlier run.
func (a *activation) resumesStopped() bool {
	return a.was.goal == nil && len(a.goal.Deploy.Hooks.Pre) == 0 && isPresent(filepath.Join(a.dir.release(a.goal.Artifact), stoppedName))
}

// markPrepared keeps the pre-hook's files from being reported as written: the next release's hook creates them again.
func (a *activation) markPrepared() {
	if a.inUse || a.resumesStopped() { // the app may have written files already
		return
	}
	if err := os.WriteFile(filepath.Join(a.dir.release(a.goal.Artifact), preparedName), nil, 0o600); err != nil {
		a.log.Warn("cannot record the end of the pre-hook", "error", err)
	}
}

// written returns what the running and the kept releases have written to their own directories. before is the ID of the deployment
// that asks, or "". A release that this deployment has newly activated is skipped.
func (d *appRoutes) written(ctx context.Context, g *appSnapshot, before string) (all []starling.WrittenFiles, _ error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if before == "" { // files that were set aside are not reported again with each deployment
		defer func() {
			if aside := g.setAside(ctx); aside != nil {
				all = append(all, *aside)
			}
		}()
	}
	if g.running == nil {
		return nil, nil
	}
	artifacts := slices.DeleteFunc(slices.Clone(g.kept), func(d starling.Digest) bool { return d == g.running.Artifact })
	if g.running.Deployment != before || g.running.Previous == g.running.Artifact {
		artifacts = slices.Insert(artifacts, 0, g.running.Artifact)
	}
	for _, artifact := range artifacts {
		found, err := d.writtenBy(ctx, g, artifact)
		if err != nil && len(all) == 0 {
			return nil, err
		} else if found != nil {
			all = append(all, *found)
		}
	}
	return all, nil
}

// writtenBy searches one release.
func (d *appRoutes) writtenBy(ctx context.Context, g *appSnapshot, artifact starling.Digest) (*starling.WrittenFiles, error) {
	dir := g.app.dir.release(artifact)
	releases := g.app.ops.mender.catalog.all()
	i := slices.IndexFunc(releases, func(r *release) bool { return r.root.Name() == dir })
	if i < 0 || ctx.Err() != nil {
		return nil, nil
	}
	leave, err := enter(d.searches, "searches for written files")
	if err != nil {
		return nil, err
	}
	defer leave()
	if g.running.Deploy.Container != nil {
		paths, err := container.ChangedVolumes(dir, disposable)
		if len(paths) == 0 {
			return nil, err
		}
		return &starling.WrittenFiles{Dir: dir, Count: len(paths), Paths: g.examples(paths), Previous: artifact != g.running.Artifact, Volumes: true}, nil
	}
	paths, complete, err := releases[i].tree.Written(ctx, preparedAt(dir), disposable)
	for i := range paths {
		paths[i] = treeName + "/" + paths[i]
	}
	if paths = append(paths, besideTree(ctx, releases[i].root.FS(), maxAsideFiles)...); len(paths) == 0 {
		return nil, err
	}
	return &starling.WrittenFiles{Dir: dir, Count: len(paths), Partial: !complete, Paths: g.examples(paths), Previous: artifact != g.running.Artifact}, nil
}

// preparedAt returns when a release's pre-hook has ended, or zero.
func preparedAt(dir string) (at time.Time) {
	if info, err := os.Lstat(filepath.Join(dir, preparedName)); err == nil {
		at = info.ModTime()
	}
	return at
}

// examples returns a few of the paths, with secrets masked and clipped to maxWrittenLength.
func (g *appSnapshot) examples(paths []string) (shown []string) {
	for _, path := range examplePaths(paths) {
		shown = append(shown, starling.Clip(g.app.ops.vault.Mask(path), maxWrittenLength))
	}
	return shown
}

// isOwnEntry reports whether the agent or package artifact keeps name, or a temporary copy of it, in a release's directory.
func isOwnEntry(name string) bool {
	return slices.Contains([]string{treeName, manifestName, envelopeName, accountName, preparedName, stoppedName, verifiedName, "have", stampsName, "mending", container.ReleaseVolumesName}, strings.TrimSuffix(name, ".new"))
}

// besideTree lists the files that the app has written above its working directory, or that earlier starts have moved aside.
// The paths are relative to the release's directory.
func besideTree(ctx context.Context, release fs.FS, limit int) (paths []string) {
	_ = fs.WalkDir(release, ".", func(name string, e fs.DirEntry, _ error) error { // lists what it can read
		switch {
		case e == nil || len(paths) == limit:
			return fs.SkipAll
		case e.IsDir() && (disposable(e.Name()) || isOwnEntry(name)):
			return fs.SkipDir
		case e.Type().IsRegular() && !disposable(e.Name()) && !isOwnEntry(name):
			paths = append(paths, name)
		}
		return ctx.Err()
	})
	return paths
}

// examplePaths prefers different top-level entries and file types, so that many uploads do not hide one database.
func examplePaths(paths []string) []string {
	seen, position := map[[2]string]int{}, map[string]int{}
	for _, path := range paths {
		top, _, _ := strings.Cut(filepath.Dir(strings.TrimPrefix(path, treeName+"/")), "/")
		kind := [2]string{top, filepath.Ext(path)}
		position[path] = seen[kind]
		seen[kind]++
	}
	slices.SortStableFunc(paths, func(a, b string) int {
		return cmp.Or(position[a]-position[b], strings.Count(a, "/")-strings.Count(b, "/"))
	})
	return paths[:min(len(paths), maxWrittenPaths)]
}
