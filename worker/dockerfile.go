package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/worker/egress"
	"github.com/starlingdeploy/starling/worker/engine"
)

const (
	layersDir       = "layers" // in the data directory: an engine.Store for each app
	closeLayersWait = 5 * time.Minute
)

// dockerBuild is the part of a job that differs for a Dockerfile.
type dockerBuild struct {
	w       *Worker
	job     *rpc.Job
	out     *buildLog
	engine  *foundEngine
	store   *engine.Store
	scratch string
	// exported keeps the layers of the previous image as tar files, so that the engine writes only the new ones, and BuildKit's bases.
	exported  string
	documents string // of base images

	bases   []string      // as in artifact.Build
	results []*oci.Source // one for each architecture
	kept    []*oci.Source // bases whose layers stay in exported
}

// openDockerBuild prepares the build of a job's Dockerfile, and adds its files to guard. The caller removes scratch after close.
func (w *Worker) openDockerBuild(ctx context.Context, job *rpc.Job, ws workspace, scratch string, guard *diskGuard, out *buildLog) (_ *dockerBuild, err error) {
	d := &dockerBuild{
		w: w, job: job, out: out, scratch: scratch,
		exported: filepath.Join(ws.layers, "exported"), documents: filepath.Join(ws.layers, "documents"),
	}
	if d.engine = w.findEngine(ctx); d.engine.Engine == nil {
		return nil, d.engine.problem
	}
	if err := (workspace{cache: ws.layers}).disown(job.App.DeletedAt); err != nil {
		return nil, err
	}
	if d.store, err = d.engine.Open(ctx, ws.layers, scratch); err != nil {
		return nil, fmt.Errorf("open the cached layers: %w", err)
	}
	guard.others = func() (int64, error) { return d.engine.IDs.DiskUsage(ctx, ws.layers, scratch) }
	return d, os.MkdirAll(d.exported, 0o700)
}

// objectsAt returns where steps see the repository's objects. BuildKit would add a mount point outside /dev to the image. d may be nil.
func (d *dockerBuild) objectsAt() string {
	if d != nil && d.engine.Name == engine.BuildKit {
		return "/dev" + inObjects
	}
	return inObjects
}

// close does its work even if the job was cancelled. d may be nil.
func (d *dockerBuild) close(ctx context.Context) (err error) {
	if d == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeLayersWait)
	defer cancel()
	if len(d.results) > 0 {
		err = d.results[0].PruneCache(slices.Concat(d.results[1:], d.kept)...)
	}
	return errors.Join(err, emptyDir(d.scratch), d.store.Close(ctx, maxCacheBytes(d.job.App.Build), oci.SplitCache(d.exported)))
}

func (d *dockerBuild) layout(arch string) string { return filepath.Join(d.scratch, "layout-"+arch) }

// prepare fetches the base images, and returns a function that runs the engine. env has what a command's environment would have.
func (d *dockerBuild) prepare(ctx context.Context, ws workspace, arch string, env map[string]string, network *egress.Network) (func(context.Context) error, error) {
	spec := d.job.App.Build
	r := engine.Request{
		Arch: arch, Checkout: ws.src(), Context: spec.Context, Layout: d.layout(arch), Network: spec.Network, Rebuild: d.job.Rebuild,
		Args: dockerfile.PlatformArgs(cmp.Or(arch, runtime.GOARCH)), Secrets: map[string]string{}, Volumes: map[string]string{d.objectsAt(): ws.objects()},
		Log: d.out, Run: d.w.engineRunner(spec.MemoryMB<<20, spec.DiskMB<<20, network),
	}
	for name, value := range env {
		if slices.Contains(spec.Secrets, name) {
			r.Secrets[name] = value
		} else {
			r.Args[name] = value
		}
	}
	maps.Copy(r.Args, spec.Args)
	if spec.Network {
		r.Etc = map[string]string{"/etc/hosts": "/etc/hosts", "/etc/resolv.conf": "/etc/resolv.conf"}
	}
	if network != nil {
		r.Etc["/etc/resolv.conf"] = ws.resolvConf()
	}
	d.out.printf("building %s with %s", spec.Dockerfile, d.engine)
	if err := d.read(ctx, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", spec.Dockerfile, err)
	}
	maps.DeleteFunc(r.Args, func(name, _ string) bool { // undeclared, they would only cause warnings, or change BuildKit's file times
		_, own := spec.Args[name]
		return !own && !slices.Contains(r.File.Args, name) && !strings.HasSuffix(strings.ToLower(name), "_proxy")
	})
	err := os.MkdirAll(r.Layout, 0o700)
	if !r.Rebuild { // which must be able to replace a damaged layer
		err = errors.Join(err, linkObjects(d.exported, filepath.Join(r.Layout, "blobs/sha256")))
	}
	if err := errors.Join(err, d.engine.IDs.Give(r.Layout), d.engine.IDs.Give(r.Checkout)); err != nil {
		return nil, fmt.Errorf("workspace: %w", err)
	}
	return func(ctx context.Context) error { return d.store.Build(ctx, r) }, nil
}

// read completes a request from the files of its checkout.
func (d *dockerBuild) read(ctx context.Context, r *engine.Request) (err error) {
	spec := d.job.App.Build
	checkout, err := os.OpenRoot(r.Checkout)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, checkout.Close()) }()
	files, err := checkout.OpenRoot(path.Clean(spec.Context))
	if err != nil {
		return fmt.Errorf("build.context is not a directory of the commit: %w", err)
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	text, err := dockerfile.Read(checkout, path.Clean(spec.Dockerfile))
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the commit has no such file; build.dockerfile is relative to the repository's root")
	} else if err != nil {
		return err
	}
	r.Ignore, err = dockerfile.ReadIgnore(checkout, path.Clean(spec.Dockerfile)+".dockerignore")
	for _, name := range d.engine.IgnoreFiles() {
		if errors.Is(err, fs.ErrNotExist) {
			r.Ignore, err = dockerfile.ReadIgnore(checkout, path.Join(spec.Context, name))
		}
	}
	if ignoreMissing(err) != nil {
		return err
	}
	if r.File, err = dockerfile.Parse(text, dockerfile.Options{Target: spec.Target, Args: r.Args, Arch: r.Arch}); err != nil {
		return err
	}
	names := map[dockerfile.Base]string{}
	return d.store.Prepare(r, files, func(base dockerfile.Base) (_ string, err error) {
		if names[base] == "" {
			names[base], err = d.fetchBase(ctx, base)
		}
		return names[base], err
	})
}

// upload adds the built image to an artifact.
func (d *dockerBuild) upload(ctx context.Context, p *packer, arch string) (err error) {
	layout, err := os.OpenRoot(d.layout(arch))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, layout.Close()) }()
	if p.layers == nil {
		if p.layers, err = listLayers(d.exported); err != nil {
			return err
		}
	}
	src, err := oci.OpenFiles(ctx, layout.FS(), ".", d.scratch)
	if err != nil {
		return fmt.Errorf("read the built image: %w", err)
	}
	src.Cache, src.TrustCache, src.KeepTars = d.exported, !d.job.Rebuild, true
	d.results = append(d.results, src)
	return errors.Join(p.addImage(ctx, src, arch, filepath.Join(d.scratch, "image-"+arch)), src.Close())
}
