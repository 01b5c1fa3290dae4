package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/treecheck"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// openOutput opens what a build left at output, relative to its checkout. Symlinks are
// followed as long as they stay in the checkout. A single file becomes a directory
// that holds nothing else, made in the workspace. Call it when the build has ended.
func openOutput(ws workspace, output string) (root *os.Root, err error) {
	if output != "." {
		if err := starling.CheckPath(output); err != nil {
			return nil, err
		}
	}
	src, err := os.OpenRoot(ws.src())
	if err != nil {
		return nil, fmt.Errorf("opening the checkout: %w", err)
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	info, err := src.Stat(output)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("the build left no output at %s", output)
	case err != nil: // a link that leads out, or an unreadable directory
		return nil, fmt.Errorf("the build's output at %s cannot be used: %w", output, err)
	case info.IsDir():
		root, err := src.OpenRoot(output)
		if err != nil {
			return nil, fmt.Errorf("the build's output at %s cannot be used: %w", output, err)
		}
		return root, nil
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("the build's output at %s is neither a directory nor a regular file", output)
	}
	return singleFile(src, output, filepath.Join(ws.dir, "single"))
}

// singleFile links a file into a new directory and opens that.
func singleFile(src *os.Root, name, dir string) (*os.Root, error) {
	f, err := src.Open(name)
	if err != nil {
		return nil, fmt.Errorf("the build's output at %s cannot be used: %w", name, err)
	}
	defer f.Close()
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("output: %w", err)
	}
	// Linking the open file, not its name, follows symlinks exactly as Open did.
	err = unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", f.Fd()),
		unix.AT_FDCWD, filepath.Join(dir, path.Base(name)), unix.AT_SYMLINK_FOLLOW)
	if err != nil {
		return nil, fmt.Errorf("output: linking %s: %w", name, err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("output: %w", err)
	}
	return root, nil
}

// packed is an artifact that the caches hold.
type packed struct {
	sha      string // commit
	digest   starling.Digest
	manifest *starling.Manifest
	newBytes int64
	ran      time.Duration // the build command, with the start and end of its sandbox
	commits  *starling.CommitLog
	cache    builtCache

	attestation []byte          // the signed statement of the build
	reused      bool            // an earlier build made it
	image       starling.Digest // that an import resolved its reference to
}

// runningWithin bounds the look at the release that runs: at worst it is started again for nothing.
const runningWithin = 5 * time.Second

// packer makes one artifact of a tree for each architecture. An *uploadError is about the caches, any other error about the trees.
type packer struct {
	w      *Worker
	job    *rpc.Job
	what   string // the output or the image, for errors
	list   *draft // learns what is up
	out    *buildLog
	before func() *starling.Manifest // of the release that runs; nil: none
	layers cachedLayers              // of the previous import
	bases  *buildBases               // nil: none are kept

	trees    map[string]*starling.Manifest // by architecture; see archsOf
	newBytes int64
}

func (w *Worker) newPacker(ctx context.Context, job *rpc.Job, what string, list *draft, out *buildLog) *packer {
	before := sync.OnceValue(func() *starling.Manifest { return w.manifestOf(ctx, job.Running) })
	p := &packer{w: w, job: job, what: what, list: list, out: out, before: before, trees: map[string]*starling.Manifest{}}
	if job.Image == "" && !job.App.BuildsDockerfile() && w.cfg.Artifacts != nil { // imports and Dockerfiles keep their layers instead
		p.bases = w.bases.open(job.App.Name, w.cfg.Artifacts)
	}
	return p
}

// know avoids fetching the manifest of the running release if that is built, which may be nil.
func (p *packer) know(built *packed) {
	if built != nil && built.digest == p.job.Running {
		p.before = func() *starling.Manifest { return built.manifest }
	}
}

// addOutput uploads what a build left.
func (p *packer) addOutput(ctx context.Context, ws workspace, arch string) error {
	if ws.docker != nil {
		return ws.docker.upload(ctx, p, arch)
	}
	if p.job.App.Deploy.Container != nil {
		return p.addBuiltImage(ctx, ws, arch)
	}
	if err := p.w.relocate(ctx, ws, p.what, p.out); err != nil {
		return err
	}
	root, err := openOutput(ws, p.what)
	if err != nil {
		return err
	}
	return errors.Join(p.add(ctx, arch, root, ws.kept), root.Close())
}

func (p *packer) uploader(ctx context.Context) *uploader {
	return &uploader{
		ctx: ctx, blobs: p.w.cfg.Blobs, span: p.w.uploadFor, draft: p.list, log: p.w.log, logf: p.out.printf,
		seen: make(map[starling.Digest]struct{}),
	}
}

// beforeFor returns the tree that runs on an architecture, or nil.
func (p *packer) beforeFor(arch string) *starling.Manifest {
	before := p.before()
	if before != nil {
		before, _ = before.ForArch(arch) // a new architecture has nothing to patch against
	}
	return before
}

// add cuts a tree into chunks, and uploads those that the caches lack while cutting. kept is the checkout that
// contains the tree, or nil.
func (p *packer) add(ctx context.Context, arch string, root *os.Root, kept *keptCheckout) error {
	before := p.beforeFor(arch)
	packing := artifact.Packing{Index: p.w.chunkIndex, Skip: func(name string) bool { return isLent(root, name) }}
	packing.SmallChunks = p.job.Image == ""
	up := p.uploader(ctx)
	if kept.recorded() {
		packing.Incremental = &artifact.Incremental{History: &kept.history, Version: kept.record.Version, Missing: up.missing}
	}
	source := p.w.cfg.Artifacts
	if p.bases != nil {
		source, up.keep = p.bases, p.bases.keeper(&packing, before != nil)
	}
	up.older = newOlder(source, before, &packing, p.layers)
	m, err := up.pack(&packing, root)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return fmt.Errorf("packing %s: %w", p.what, err)
	case len(m.Files) == 0:
		return fmt.Errorf("the build left no output at %s: the directory is empty", p.what)
	}
	if p.job.App.BuildsDockerfile() { // the tree is the worker's own, and the app's files are within its layers
		packing.Lost = nil
	}
	for _, l := range packing.Lost {
		p.out.printf("machines will receive the files without %s", l)
	}
	for _, text := range treecheck.Warnings(root.FS(), m.Files, arch) {
		p.out.printf("warning: %s", text)
	}
	p.trees[arch] = m
	p.newBytes += up.newBytes.Load()
	return nil
}

// finish uploads the signed manifest, whose files preferably have the time epoch, in seconds since 1970. Without facts it has no provenance.
func (p *packer) finish(ctx context.Context, epoch int64, facts *artifact.Build) (*packed, error) {
	m, err := starling.JoinArchs(p.trees)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	m.Time = p.fileTime(ctx, m, cmp.Or(facts, new(artifact.Build)).SHA, min(max(epoch, 1), starling.MaxManifestTime))
	encoded, err := m.Encode()
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if len(encoded) > starling.MaxManifestBytes {
		return nil, fmt.Errorf("the manifest of %s is %d bytes, over the limit of %d: use fewer files or shorter names", p.what, len(encoded), starling.MaxManifestBytes)
	}
	envelope, attestation, err := p.w.sign(ctx, encoded, facts)
	if err != nil {
		return nil, fmt.Errorf("signing the manifest: %w", err)
	}
	done := &packed{digest: starling.DigestOf(encoded), manifest: m, newBytes: p.newBytes, attestation: attestation}
	p.w.times.put(done.digest, m.Time)
	var base []byte
	if before := p.before(); before != nil {
		if base, err = before.Encode(); err != nil {
			p.w.log.Warn("cannot encode the running release's manifest as a patch base", "err", err)
		}
	}
	if p.bases != nil {
		p.bases.retain(m, p.before())
	}
	return done, p.uploader(ctx).call(ctx, "store the manifest", func(ctx context.Context) error {
		return p.w.cfg.Blobs.UploadManifest(ctx, done.digest, envelope, base)
	})
}

// manifestOf returns an artifact's manifest; nil: there is none, or it cannot be had.
func (w *Worker) manifestOf(ctx context.Context, d starling.Digest) *starling.Manifest {
	m, _ := w.signedManifest(ctx, d)
	return m
}

// signedManifest is manifestOf with the manifest's envelope.
func (w *Worker) signedManifest(ctx context.Context, d starling.Digest) (m *starling.Manifest, envelope []byte) {
	if w.cfg.Artifacts == nil || w.cfg.Verify == nil || d.IsZero() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, runningWithin)
	defer cancel()
	envelope, err := w.cfg.Artifacts.Manifest(ctx, d)
	if err == nil {
		m, _, err = w.cfg.Verify(envelope, d)
	}
	if err != nil {
		w.log.Debug("cannot read an earlier artifact's manifest", "artifact", d, "err", err)
		return nil, nil
	}
	return m, envelope
}
