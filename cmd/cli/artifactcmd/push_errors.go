//go:build linux

package artifactcmd

import (
	"context"
	"errors"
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
