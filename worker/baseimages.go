package worker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/engine"
)

// maxBaseImages bounds the images of one Dockerfile, and so the size of its provenance.
const maxBaseImages = 32

// CheckMirrors refuses a Config.RegistryMirrors that New would refuse.
func CheckMirrors(mirrors map[string]string) error {
	for registry, mirror := range mirrors {
		host, _, _ := strings.Cut(mirror, "/")
		if registry == "" || registryOf(registry) != registry || host == "" || registryOf(mirror) != host {
			return starling.Invalidf("worker.registry_mirrors", `map registries to HOST[:PORT][/PATH], as in { "docker.io" = "mirror.example:5000" }`)
		}
	}
	return nil
}

// registryOf returns the registry of the images whose names have a prefix, or "" if those are invalid.
func registryOf(prefix string) string {
	ref, err := starling.ParseImageRef("", prefix+"/image")
	if err != nil {
		return ""
	}
	return ref.Registry
}

// locate returns where a base image is fetched from, and with which credentials. The app's credentials go only to
// build.image_registry, so no mirror is used for that registry.
func (d *dockerBuild) locate(ref starling.ImageRef) (starling.ImageRef, oci.Access, error) {
	spec, secret := d.job.App.Build, ""
	if mirror := d.w.cfg.RegistryMirrors[ref.Registry]; mirror != "" && ref.Registry != spec.ImageRegistry {
		host, prefix, _ := strings.Cut(mirror, "/")
		ref.Registry, ref.Repository = host, path.Join(prefix, ref.Repository)
	}
	if ref.Registry == spec.ImageRegistry {
		secret = spec.ImageSecret
	}
	access, err := d.w.registryAccess(secret, d.job.Secrets)
	access.Logf, access.Documents, access.KeepTags = d.out.printf, d.documents, true
	return ref, access, err
}

// fetchBase brings a base image into the store, records its digest, and returns its name there.
func (d *dockerBuild) fetchBase(ctx context.Context, base dockerfile.Base) (name string, err error) {
	ref, err := starling.ParseImageRef("base image", strings.Replace(base.Image, "index.docker.io/", "docker.io/", 1))
	if err != nil {
		return "", fmt.Errorf("%w; if it depends on an ARG, set that in build.args", err)
	}
	from, access, err := d.locate(ref)
	if err != nil {
		return "", err
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("pull %s from %s: %w", base.Image, from.Registry, err)
		}
	}()
	src, err := oci.OpenRegistry(ctx, from, access)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	resolved := strings.TrimSuffix(ref.Name()+":"+ref.Tag, ":") + "@" + src.Digest().String()
	if !slices.Contains(d.bases, resolved) {
		if d.bases = append(d.bases, resolved); len(d.bases) > maxBaseImages {
			return "", fmt.Errorf("a build can use at most %d images", maxBaseImages)
		}
		d.out.printf("base image %s", resolved)
	}
	src.Cache, src.TrustCache = d.exported, !d.job.Rebuild
	if d.engine.Name == engine.BuildKit { // buildah keeps its own copy
		d.kept = append(d.kept, src)
	}
	return d.store.Base(ctx, ref.Repository, base.Arch, src)
}
