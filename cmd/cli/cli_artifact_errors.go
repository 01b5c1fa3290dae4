//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxRereads       = 3
	firstRereadPause = 250 * time.Millisecond
)

// untilUnchanged repeats read while it fails because files change or disappear.
func untilUnchanged(ctx context.Context, read func() error) error {
	for rereads := 0; ; rereads++ {
		err := read()
		if changed := errors.Is(err, stableread.ErrChanged) || errors.Is(err, fs.ErrNotExist); !changed || rereads == maxRereads {
			return err
		}
		if err := retry.Sleep(ctx, firstRereadPause<<rereads); err != nil {
			return err
		}
	}
}

// lostChunks reports whether the caches lack chunks that they had accepted. A small cache can evict the only copy, if a
// larger one was too slow to take the second.
func lostChunks(err error) bool {
	problem, ok := errors.AsType[*client.Error](err)
	return ok && problem.Field == "manifest.chunks"
}

// explainPush adds a hint to an error that has none, or one that is meant for other callers.
func explainPush(err error) error {
	_, advised := errors.AsType[*starling.Advised](err)
	if hint := pushHint(err); hint != "" && !advised {
		return starling.Advise(err, "%s", hint)
	}
	return err
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func pushHint(err error) string {
	if problem, ok := errors.AsType[*client.Error](err); ok {
		switch fromProxy := problem.Kind == ""; {
		case fromProxy && problem.Status == http.StatusRequestEntityTooLarge:
			return "raise the request size limit of the proxy in front of the server: a chunk has up to 4 MiB, and a long list of files more"
		case fromProxy && problem.Status >= http.StatusInternalServerError:
			return "check the load balancer and the servers behind it, then push again: stored chunks are not sent twice"
		}
		return ""
	}
	if field, ok := errors.AsType[*starling.FieldError](err); ok {
		switch {
		case field.Hint != "":
		case field.Field == "path":
			return "change it, or leave it out with --exclude"
		case strings.HasPrefix(field.Field, "manifest"):
			return "all architectures together may have 64 GiB and 200,000 files and directories: leave some out with --exclude"
		}
		return ""
	}
	switch _, local := errors.AsType[*fs.PathError](err); {
	case isDiskFull(err):
		return "archives and images are unpacked in " + os.TempDir() + ": free space there, or set TMPDIR to another directory"
	case errors.Is(err, stableread.ErrChanged), local && errors.Is(err, fs.ErrNotExist):
		return "wait for the program that changes it to finish, or push a copy"
	case local && errors.Is(err, fs.ErrPermission):
		return "make it readable for this user, or leave it out"
	}
	return ""
}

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
