package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// imagesDir, in the data directory, keeps the images that each app used last. Apps do not share layers here, because
// knowing the digest of a private layer must not be enough to read it.
const imagesDir = "images"

// archsOf returns the architectures to build or import. "" stands for an artifact that is the same for all machines.
func archsOf(app *starling.App) []string {
	if len(app.Deploy.Architectures) == 0 {
		return []string{""}
	}
	return app.Deploy.Architectures
}

func (w *Worker) registryAccess(secret string, values rpc.SecretValues) (oci.Access, error) {
	access := oci.Access{Insecure: w.cfg.InsecureRegistries, Credentials: string(values[secret])}
	if secret != "" && access.Credentials == "" {
		return access, fmt.Errorf("the secret %s is not set: store USER:PASSWORD in it with starling secret set", secret)
	}
	return access, nil
}

// inspectImage answers a plan's query. It stores nothing.
func (w *Worker) inspectImage(ctx context.Context, q *rpc.ImageQuery) (*starling.ImageInfo, error) {
	ref, err := starling.ParseImageRef("image", q.Reference)
	if err != nil {
		return nil, err
	}
	access, err := w.registryAccess(q.Secret, q.Secrets)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, imageQueryTimeout, fmt.Errorf("timed out after %s", imageQueryTimeout))
	defer cancel()
	src, err := oci.OpenRegistry(ctx, ref, access)
	if err != nil {
		return nil, err
	}
	info, err := src.Inspect(ctx, archsOf(&starling.App{Deploy: starling.DeploySpec{Architectures: q.Architectures}}))
	return info, errors.Join(err, src.Close())
}

// pull resolves an image and calls use with it. purpose names its cache. The caller owns ws.images.
func (w *Worker) pull(ctx context.Context, job *rpc.Job, ws workspace, purpose, image, secret string, out *buildLog, use func(*oci.Source) error) error {
	ref, err := starling.ParseImageRef("image", image)
	if err != nil {
		return err
	}
	access, err := w.registryAccess(secret, job.Secrets)
	if err != nil {
		return err
	}
	access.Logf = out.printf
	dir := ws.images
	cache := filepath.Join(dir, purpose)
	access.Documents = cache + "-documents"
	if err := (workspace{cache: dir}).disown(job.App.DeletedAt); err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(cache, 0o700), os.Chtimes(dir, time.Time{}, time.Now())); err != nil {
		return err
	}
	out.printf("pulling %s", image)
	src, err := oci.OpenRegistry(ctx, ref, access)
	if err != nil {
		return fmt.Errorf("pull %s: %w", image, err)
	}
	out.printf("resolved to %s", src.Digest())
	src.Cache = cache
	if err = use(src); err != nil {
		return errors.Join(fmt.Errorf("pull %s: %w", image, err), src.Close())
	}
	return errors.Join(src.PruneCache(), src.Close())
}

// importImage stores the job's image as an artifact.
func (w *Worker) importImage(ctx context.Context, job *rpc.Job, ws workspace, p *packer, out *buildLog) (*packed, error) {
	var resolved starling.Digest
	err := w.pull(ctx, job, ws, "deploy", job.Image, job.App.Source.ImageSecret, out, func(src *oci.Source) (err error) {
		resolved = src.Digest()
		if p.layers, err = listLayers(src.Cache); err != nil {
			return err
		}
		for _, arch := range archsOf(&job.App) {
			if err := p.addImage(ctx, src, arch, filepath.Join(ws.dir, "image-"+arch)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	done, err := p.finish(ctx, 1, nil) // a fixed time gives the same artifact for the same image
	if err == nil {
		done.image = resolved
	}
	return done, err
}

// addImage imports one architecture of src into dir, and uploads it.
func (p *packer) addImage(ctx context.Context, src *oci.Source, arch, dir string) (err error) {
	var img *oci.Image
	switch form := p.job.ImageForm; {
	case form.Split && p.job.Image != "" && !p.runsAsTarFiles(src, arch):
		return p.addWhilePulling(ctx, src, arch, dir)
	case form.Split && p.job.Image == "":
		img, err = src.ImportSplit(ctx, arch, dir, nil)
	default:
		if form.Obstacle != "" {
			p.out.printf("storing the layers as tar files, which makes updates slower: %s", form.Obstacle)
		}
		img, err = src.Import(ctx, arch, dir)
	}
	if err == nil && p.job.Image == "" && p.job.App.BuildsDockerfile() {
		err = img.Normalize()
	}
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	return errors.Join(p.add(ctx, arch, root, nil), root.Close())
}

// runsAsTarFiles reports whether src is the running image, in that form. The other form would restart it.
func (p *packer) runsAsTarFiles(src *oci.Source, arch string) bool {
	isTar := func(f starling.File) bool { return oci.IsLayer(f.Path) && filepath.Ext(f.Path) == ".tar" }
	before := p.beforeFor(arch)
	return src.Digest() == p.job.RunningImage && before != nil && slices.ContainsFunc(before.Files, isTar)
}

// addBuiltImage uploads the image that a build left as its output.
func (p *packer) addBuiltImage(ctx context.Context, ws workspace, arch string) (err error) {
	checkout, err := os.OpenRoot(ws.src())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, checkout.Close()) }()
	src, err := oci.OpenFiles(ctx, checkout.FS(), p.what, ws.dir)
	if err != nil {
		return fmt.Errorf("the app has a container block, so the build's output at %s must be an image: %w", p.what, err)
	}
	return errors.Join(p.addImage(ctx, src, arch, filepath.Join(ws.dir, "image")), src.Close())
}

// buildImage returns the root file system of build.image, unpacked in dir, or nil if the app has none.
func (w *Worker) buildImage(ctx context.Context, job *rpc.Job, ws workspace, dir string, out *buildLog) (root *imageRoot, err error) {
	spec := job.App.Build
	if spec.Image == "" {
		return nil, nil
	}
	err = w.pull(ctx, job, ws, "build", spec.Image, spec.ImageSecret, out, func(src *oci.Source) error {
		img, err := src.Import(ctx, runtime.GOARCH, filepath.Join(dir, "image"))
		if err == nil {
			root, err = w.unpackRoot(ctx, img, filepath.Join(dir, "root"))
		}
		return err
	})
	return root, err
}

// imageRoot is an unpacked image that replaces the worker's own programs in a sandbox.
type imageRoot struct {
	mounts []string // bubblewrap's options
	env    map[string]string
}

func (w *Worker) unpackRoot(ctx context.Context, img *oci.Image, dir string) (*imageRoot, error) {
	if err := w.flatten(ctx, img, dir); err != nil {
		return nil, err
	}
	mounts, err := mountsOf(dir)
	if err != nil {
		return nil, err
	}
	return &imageRoot{mounts: mounts, env: imageEnv(img)}, nil
}

// flatten creates dir with the files of an image.
func (w *Worker) flatten(ctx context.Context, img *oci.Image, dir string) error {
	if !w.box.sandboxed() {
		return errors.New("running a command in an image needs the sandbox, which this worker does not have: install bubblewrap")
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return img.Flatten(ctx, dir)
}

func imageEnv(img *oci.Image) map[string]string {
	env := map[string]string{"PATH": defaultPath}
	for _, entry := range img.Config.Env {
		if name, value, ok := strings.Cut(entry, "="); ok && name != "" && !strings.Contains(entry, "\x00") {
			env[name] = value
		}
	}
	return env
}

// mountsOf returns the options that show an unpacked image at the sandbox's root. It first replaces whatever is at the
// sandbox's own mount points, because bubblewrap would follow a symlink there onto the host.
func mountsOf(dir string) (args []string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	for _, name := range []string{"etc", "home", inHome[1:], "var"} {
		if info, statErr := root.Lstat(name); statErr != nil || !info.IsDir() {
			err = errors.Join(err, root.RemoveAll(name), root.Mkdir(name, 0o755))
		}
	}
	err = errors.Join(err, root.RemoveAll("var/tmp"), root.Symlink(inTmp, "var/tmp"))
	for name := range maps.Keys(workspace{}.accounts(true)) {
		err = errors.Join(err, root.RemoveAll("etc/"+name), root.WriteFile("etc/"+name, nil, 0o644))
	}
	entries, listErr := fs.ReadDir(root.FS(), ".")
	for _, e := range entries {
		switch at := "/" + e.Name(); {
		case slices.Contains([]string{"/proc", "/dev", inTmp, inCache, inSrc, inObjects}, at):
		case e.Type() == fs.ModeSymlink:
			target, linkErr := root.Readlink(e.Name())
			args, err = append(args, "--symlink", target, at), errors.Join(err, linkErr)
		case e.IsDir() || e.Type().IsRegular():
			args = append(args, "--ro-bind", dir+at, at)
		}
	}
	return args, errors.Join(err, listErr)
}
