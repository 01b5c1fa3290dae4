package build

import (
	"context"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxComparedBuilds is how many of the latest builds source.paths is compared with.
const maxComparedBuilds = 3

// reuse returns an earlier build of the job's commit, or of one with the same files in source.paths. It returns nil if there
// is none or if git fails; the build then reports git's error.
func (w *Worker) reuse(ctx context.Context, job *rpc.Job, from *mirrors, out *buildLog) (*packed, error) {
	if len(job.Built) == 0 {
		return nil, nil
	}
	sha, earlier, err := from.findBuilt(ctx, job, out)
	if err != nil {
		w.log.Debug("cannot compare the commit with earlier builds", "app", job.App.Name, "err", err)
	}
	if earlier == nil {
		return nil, nil
	}
	m := w.manifestOf(ctx, earlier.Artifact)
	if m == nil || !w.cached(ctx, m) { // the region's caches no longer have it
		return nil, nil
	}
	c := checkout{mirrors: w.mirrors, source: source{repo: job.App.Source.Git, id: job.SHA}, out: out}
	if err := c.inTime(ctx, job); err != nil {
		return nil, err
	}
	if earlier.SHA == sha {
		out.printf("reusing the earlier build of commit %.12s", sha)
	} else {
		out.printf("reusing the build of commit %.12s: no file in source.paths differs", earlier.SHA)
	}
	return &packed{sha: sha, digest: earlier.Artifact, manifest: m, commits: w.mirrors.since(ctx, job.App.Source.Git, job.Since, sha), reused: true}, nil
}

// cached reports whether the region's caches have all chunks of an artifact.
func (w *Worker) cached(ctx context.Context, m *starling.Manifest) bool {
	digests := make([]starling.Digest, len(m.Chunks))
	for i, c := range m.Chunks {
		digests[i] = c.Digest
	}
	missing, err := w.cfg.Blobs.Missing(ctx, digests)
	if err != nil {
		w.log.Debug("cannot check the chunks of an earlier build", "err", err)
	}
	return err == nil && len(missing) == 0
}

func (m *mirrors) findBuilt(ctx context.Context, job *rpc.Job, out *buildLog) (sha string, found *rpc.EarlierBuild, err error) {
	ctx, cancel := limitGit(ctx)
	defer cancel()
	repo, id, paths := job.App.Source.Git, job.SHA, job.App.Source.Pathspecs()
	if id == "" {
		if id, err = m.resolve(ctx, repo, job.Ref, newBuildLog()); err != nil {
			return "", nil, err
		}
	}
	err = m.use(ctx, repo, id, func(mirror string) (err error) {
		fetched := func(id string) (string, error) {
			if commit := m.commitOf(ctx, mirror, id); commit != "" {
				return commit, nil
			}
			return m.fetch(ctx, mirror, repo, id)
		}
		if sha, err = fetched(id); err != nil {
			return err
		}
		if i := slices.IndexFunc(job.Built, func(b rpc.EarlierBuild) bool { return b.SHA == sha }); i >= 0 {
			found = &job.Built[i]
			return nil
		}
		if len(paths) == 0 {
			return nil
		}
		// A misspelt path would match nothing, and the app would never be rebuilt.
		if missing := m.unmatchedPath(ctx, mirror, sha, job.App.Source.PathList()); missing != "" {
			out.printf("warning: %q in source.paths matches no file, so every commit is built", missing)
			return nil
		}
		for i, b := range job.Built[:min(len(job.Built), maxComparedBuilds)] {
			if _, err := fetched(b.SHA); err != nil {
				continue // a force push may have removed it
			}
			if _, differs := m.git.run(ctx, mirror, nil, append([]string{"diff-tree", "-r", "--quiet", b.SHA, sha, "--"}, paths...)...); differs == nil {
				found = &job.Built[i]
				break
			}
		}
		return nil
	})
	return sha, found, err
}

// unmatchedPath returns the first of paths that selects no file of a commit, or "".
func (m *mirrors) unmatchedPath(ctx context.Context, mirror, sha string, paths []string) string {
	empty, err := m.git.run(ctx, mirror, nil, "hash-object", "-t", "tree", "/dev/null")
	if err != nil {
		return paths[0]
	}
	for _, p := range paths {
		if strings.HasPrefix(p, "!") {
			continue
		}
		if _, differs := m.git.run(ctx, mirror, nil, "diff-tree", "-r", "--quiet", strings.TrimSpace(empty), sha, "--", ":(glob)"+p); differs == nil {
			return p
		}
	}
	return ""
}
