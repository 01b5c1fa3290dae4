package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	containersDir = "containers"     // in the data directory; see container.Store
	volumesName   = "volumes"        // in an app's directory
	verifiedName  = "image-verified" // in a release's directory
)

// unpackImage unpacks a goal's image, if it has one.
func (o *appOps) unpackImage(ctx context.Context, goal *starling.Goal) error {
	if goal.Deploy.Container == nil {
		return nil
	}
	if err := o.images.Check(); err != nil {
		return err
	}
	verified, err := o.dir.verifiedImages()
	if err != nil {
		return err
	}
	return o.images.Unpack(ctx, o.dir.tree(goal.Artifact), filepath.Join(o.dir.release(goal.Artifact), verifiedName), verified)
}

// verifiedImages returns the app's images whose layers have been compared with their digests.
func (d appDir) verifiedImages() (images []*oci.Image, _ error) {
	releases, err := os.ReadDir(d.join(releasesDir))
	for _, r := range releases {
		img, err := oci.Open(d.join(releasesDir, r.Name(), treeName)) // it fails unless the release is a complete image
		if err == nil && container.IsVerified(img, d.join(releasesDir, r.Name(), verifiedName)) {
			images = append(images, img)
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return images, err
}

// linkLayers creates the tree of an image that shares its unchanged layers with this release. It returns
// errors.ErrUnsupported unless both are images.
func (r *release) linkLayers(dir *os.Root, digest starling.Digest, m *starling.Manifest) (*artifact.Tree, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.closed || !slices.ContainsFunc(m.Files, func(f starling.File) bool { return f.Path == oci.ConfigName }) {
		return nil, errors.ErrUnsupported
	}
	if _, err := r.root.Stat(verifiedName); err != nil { // a release that runs on the host could write to its files
		return nil, errors.ErrUnsupported
	}
	return artifact.LinkTree(dir, digest, m, r.tree, oci.IsLayer)
}

// prepareImage makes sure that a goal's image, if it has one, can be started.
func (o *appOps) prepareImage(ctx context.Context, goal *starling.Goal) error {
	if goal.Deploy.Container == nil {
		return nil
	}
	o.repairing.Lock()
	_, err := o.verify(ctx, goal, false) // first: the image's configuration is one of the release's files
	o.repairing.Unlock()
	if err == nil {
		err = o.unpackImage(ctx, goal)
	}
	if err != nil {
		return err
	}
	c, err := o.openImage(goal)
	for _, p := range goal.Deploy.Parts() {
		if err == nil {
			err = driver.OfPart(p.Name(), c.CheckCommand(&p.Deploy))
		}
	}
	return err
}

func (o *appOps) openImage(goal *starling.Goal) (*container.Container, error) {
	var secrets string
	if len(goal.Deploy.SecretFiles) > 0 {
		secrets = o.vault.FilesDir(goal)
	}
	c, err := o.images.Open(o.dir.tree(goal.Artifact), o.dir.data(), o.dir.join(volumesName), secrets, goal.Deploy.Container)
	if running, linkErr := os.Readlink(o.dir.join(currentName)); linkErr == nil {
		c.Follows(running)
	}
	return c, err
}

// containerOf returns the container of a goal, or nil if its release runs on the host.
func (o *appOps) containerOf(goal *starling.Goal) *container.Container {
	if goal == nil || goal.Deploy.Container == nil {
		return nil
	}
	c, err := o.openImage(goal)
	if err != nil { // prepareImage has succeeded before
		o.log.Error("cannot open the release's image", "error", err)
	}
	return c
}

// dataOwnerOf returns the user who must be able to write a goal's data directory.
func (o *appOps) dataOwnerOf(goal *starling.Goal) string {
	if c := o.containerOf(goal); c != nil {
		return proc.NumberedUser + strconv.Itoa(c.HostUID())
	}
	return o.userOf(goal)
}

// managesOwners reports whether uid is the root user of containers and already has access to the data directory. Images
// such as PostgreSQL's give it to another of their users, and it has to stay theirs.
func (d appDir) managesOwners(uid uint32) bool {
	info, err := os.Stat(d.data())
	return err == nil && int(uid) == container.IDs.First && isContainerID(int(ownerOf(info)))
}

func isContainerID(id int) bool {
	return id >= container.IDs.First && id < container.IDs.First+container.IDs.Count
}

// collectLayers removes the layers that no release of any app uses.
func (a *Agent) collectLayers() error {
	return a.images.Collect(func() (trees []string, err error) {
		apps, err := os.ReadDir(filepath.Join(a.conf.DataDir, appsDir))
		for _, app := range apps {
			dir := filepath.Join(a.conf.DataDir, appsDir, app.Name(), releasesDir)
			releases, listErr := os.ReadDir(dir)
			if app.IsDir() && !errors.Is(listErr, os.ErrNotExist) {
				err = errors.Join(err, listErr)
			}
			for _, r := range releases {
				trees = append(trees, filepath.Join(dir, r.Name(), treeName))
			}
		}
		return trees, err
	})
}
