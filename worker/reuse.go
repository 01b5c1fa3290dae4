package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxComparedBuilds is how many of the latest builds source.paths is compared with.
const maxComparedBuilds = 3

// candidate is an earlier build of the same files.
type candidate struct {
	rpc.EarlierBuild
	manifest  *starling.Manifest
	statement *starling.Attestation // nil: there is none
}

// reuse returns an earlier build with the same inputs (package buildinputs), or nil.
func (w *Worker) reuse(ctx context.Context, job *rpc.Job, from *mirrors, out *buildLog) (*packed, error) {
	if len(job.Built) == 0 && job.Pin == nil {
		return nil, nil
	}
	var sha string
	var found *candidate
	err := from.withSelection(ctx, job, out, func(ctx context.Context, s *selection) (err error) {
		if err := s.checkPin(ctx, job.Pin); err != nil {
			return err
		}
		sha = s.sha
		if found, err = w.findBuilt(ctx, job, s, out); err != nil {
			out.printf("cannot compare the commit with earlier builds: %v", err)
		}
		return nil
	})
	if found != nil && !w.cached(ctx, found.manifest) {
		return nil, nil
	}
	if found == nil && !errors.Is(err, errUnrelatedPush) {
		return nil, err
	}
	c := checkout{mirrors: w.mirrors, repo: job.App.Source.Git, id: job.SHA, out: out}
	if err := cmp.Or(c.inTime(ctx, job), err); err != nil {
		return nil, err
	}
	if found.SHA == sha {
		out.printf("reusing the earlier build of commit %.12s", sha)
	} else {
		out.printf("reusing the build of commit %.12s: no file in source.paths differs", found.SHA)
	}
	p := &packed{sha: sha, digest: found.Artifact, manifest: found.manifest, reused: true}
	p.commits = w.mirrors.since(ctx, job.App.Source.Git, job.Since, sha)
	if found.statement != nil {
		p.attestation = []byte(found.statement.Envelope)
	}
	return p, nil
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

// withSelection fetches the job's commit and calls f with the files that the build depends on.
func (m *mirrors) withSelection(ctx context.Context, job *rpc.Job, out *buildLog, f func(context.Context, *selection) error) error {
	ctx, cancel := limitGit(ctx)
	defer cancel()
	repo, id := job.App.Source.Git, job.SHA
	return m.retryTransient(ctx, out, func() (err error) {
		if id == "" {
			if id, err = m.resolve(ctx, repo, job.Ref, newBuildLog()); err != nil {
				return err
			}
		}
		return m.use(ctx, repo, id, func(mirror string) (err error) {
			s := &selection{mirrors: m, mirror: mirror, repo: repo}
			if s.sha, err = m.ensure(ctx, mirror, repo, id); err != nil {
				return err
			}
			if err := s.restrict(ctx, &job.App.Source, out); err != nil {
				return err
			}
			return f(ctx, s)
		})
	})
}

// findBuilt considers the build of the same commit, or else the latest one with the same files.
func (w *Worker) findBuilt(ctx context.Context, job *rpc.Job, s *selection, out *buildLog) (*candidate, error) {
	builds := job.Built[:min(len(job.Built), maxComparedBuilds)]
	if i := slices.IndexFunc(job.Built, func(b rpc.EarlierBuild) bool { return b.SHA == s.sha }); i >= 0 {
		builds = job.Built[i : i+1]
	}
	for _, b := range builds {
		if same, err := s.sameCheckoutAs(ctx, b.SHA); err != nil {
			return nil, err
		} else if !same {
			continue
		}
		c, err := w.loadCandidate(ctx, &job.App, b)
		if c == nil {
			return nil, err
		}
		if ok, err := s.attested(ctx, &job.App, c); !ok {
			return nil, err
		}
		if same, err := s.sameTags(ctx, job, c, out); !same {
			return nil, err
		}
		return c, nil
	}
	return nil, nil
}

// loadCandidate returns nil if the region's caches no longer have a build's manifest.
func (w *Worker) loadCandidate(ctx context.Context, app *starling.App, b rpc.EarlierBuild) (*candidate, error) {
	m, envelope := w.signedManifest(ctx, b.Artifact)
	if m == nil {
		return nil, nil
	}
	statements, err := w.acceptedStatements(app, b.Artifact, envelope)
	if err != nil {
		return nil, err
	}
	return &candidate{b, m, buildinputs.Statement(statements, app.Name, b.SHA)}, nil
}

// attested reports whether a build meets the app's demand for provenance, if it has one.
func (s *selection) attested(ctx context.Context, app *starling.App, c *candidate) (bool, error) {
	if app.Deploy.Provenance == nil || c.statement == nil {
		return app.Deploy.Provenance == nil, nil
	}
	return s.sameCheckoutAs(ctx, c.statement.SHA) // an untrusted worker may have matched c.SHA with this build
}
