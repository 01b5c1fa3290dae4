package build

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/rpc"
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

	attestation []byte // the signed statement of the build
}

// runningWithin bounds the look at the release that runs: at worst it is started again for nothing.
const runningWithin = 5 * time.Second

// pack cuts the output into chunks, uploads those that the caches lack while cutting, and at
// last the signed manifest, in which every file is of epoch, in seconds since 1970. list
// learns what is up. An *uploadError is about the caches, any other error about the output.
func (w *Worker) pack(ctx context.Context, job *rpc.Job, facts *artifact.Build, ws workspace, epoch int64, list *draft, out *buildLog) (_ *packed, err error) {
	output := job.App.Build.Output
	root, err := openOutput(ws, output)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	before := w.manifestOf(ctx, job.Running)
	packing := artifact.Packing{Skip: func(name string) bool { return isLent(root, name) }}
	up := &uploader{ctx: ctx, blobs: w.cfg.Blobs, span: w.uploadFor, draft: list, log: w.log,
		older: newOlder(w.cfg.Artifacts, before, &packing), seen: make(map[starling.Digest]struct{})}
	m, err := up.pack(&packing, root)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, fmt.Errorf("packing %s: %w", output, err)
	case len(m.Files) == 0:
		return nil, fmt.Errorf("the build left no output at %s: the directory is empty", output)
	}
	for _, l := range packing.Lost {
		out.printf("machines get the files without %s", l)
	}
	m.Time = min(max(epoch, 1), starling.MaxManifestTime)
	encoded, err := encode(m, before, job.Running)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if len(encoded) > starling.MaxManifestBytes {
		return nil, fmt.Errorf("the manifest of %s is %d bytes long, more than %d: put fewer or shorter names in it", output, len(encoded), starling.MaxManifestBytes)
	}
	envelope, attestation, err := w.sign(ctx, encoded, facts)
	if err != nil {
		return nil, fmt.Errorf("signing the manifest: %w", err)
	}
	p := &packed{digest: starling.DigestOf(encoded), manifest: m, newBytes: up.newBytes.Load(), attestation: attestation}
	return p, up.call(ctx, "store the manifest", func(ctx context.Context) error {
		return w.cfg.Blobs.PutManifest(ctx, p.digest, envelope)
	})
}

// manifestOf returns the manifest of the release that runs; nil: there is none, or it cannot be had.
func (w *Worker) manifestOf(ctx context.Context, running starling.Digest) *starling.Manifest {
	if w.cfg.Artifacts == nil || w.cfg.Verify == nil || running.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runningWithin)
	defer cancel()
	envelope, err := w.cfg.Artifacts.Manifest(ctx, running)
	var m *starling.Manifest
	if err == nil {
		m, _, err = w.cfg.Verify(envelope, running)
	}
	if err != nil {
		w.log.Debug("the release that runs cannot be compared", "artifact", running, "err", err)
		return nil
	}
	return m
}

// encode returns a manifest's bytes. If the release that runs, before, differs in its time alone it is
// taken again: a commit that changed nothing of an app is no reason to start it anew.
func encode(m, before *starling.Manifest, running starling.Digest) ([]byte, error) {
	if before != nil && before.Time > 0 {
		again := *m
		again.Time = before.Time
		if encoded, err := again.Encode(); err == nil && starling.DigestOf(encoded) == running {
			m.Time = before.Time
		}
	}
	return m.Encode()
}
