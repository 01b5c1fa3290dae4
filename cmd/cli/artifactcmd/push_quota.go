//go:build linux

package artifactcmd

import (
	"context"
	"fmt"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// checkPushQuota refuses a push whose size alone exceeds the app's quota. If it cannot tell, for example because the
// caller may not read the quota, the server decides after the upload.
func checkPushQuota(ctx context.Context, c *client.Client, s *pushSelection, dirs map[string]string) error {
	if s.app == nil {
		return nil
	}
	if app, quota := s.app.Name, s.app.Upkeep.Quota.ArtifactBytes; quota > 0 {
		if size, err := sizeOfTrees(dirs, s); err == nil && size > quota && !mayBeRunning(ctx, c, app, size) {
			return fmt.Errorf("%w: the artifact has %d bytes, more than the quota of app %s, %d, so nothing was uploaded: make it smaller, or ask an operator for starling app quota set %s --artifact-bytes",
				starling.ErrConflict, size, app, quota, app)
		}
	}
	return nil
}

// mayBeRunning reports whether an artifact of this size may be the app's current release, which a quota always accepts.
func mayBeRunning(ctx context.Context, c *client.Client, app string, size int64) bool {
	releases, err := c.Releases(ctx, app)
	if err != nil || len(releases) == 0 {
		return err != nil
	}
	a, err := c.Artifact(ctx, releases[0].Artifact)
	return err != nil || a.Bytes == size
}

func sizeOfTrees(dirs map[string]string, s *pushSelection) (size int64, err error) {
	for _, dir := range dirs {
		skips := s.skips(dir)
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			if err == nil && name != "." && skips(name) {
				if entry.IsDir() {
					return fs.SkipDir
				}
				return nil
			}
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				size += info.Size()
			}
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}
