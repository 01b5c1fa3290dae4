//go:build linux

package artifactcmd

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestChangingFilesAreReadUpToFourTimes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			err             error
			failures, reads int
		}{{stableread.ErrChanged, 3, 4}, {stableread.ErrChanged, 9, 4}, {syscall.ENOENT, 1, 2}, {starling.ErrNotFound, 1, 1}} {
			reads := 0
			err := untilUnchanged(t.Context(), func() error {
				if reads++; reads <= c.failures {
					return c.err
				}
				return nil
			})
			if reads != c.reads || (err == nil) != (reads > c.failures) {
				t.Errorf("%+v: %d reads: %v", c, reads, err)
			}
		}
	})
}

func TestPushHints(t *testing.T) {
	tooMany := starling.Manifest{Version: starling.ManifestVersion, Files: make([]starling.File, starling.MaxFiles+1)}
	for want, err := range map[string]error{
		"size limit of the proxy": &client.Error{Status: 413},
		"load balancer":           &client.Error{Status: 502},
		"TMPDIR":                  &fs.PathError{Err: syscall.ENOSPC},
		"readable":                &fs.PathError{Err: syscall.EACCES},
		"--exclude":               starling.CheckLink("a", "/b"),
		"200,000":                 tooMany.Validate(),
	} {
		if got := pushHint(err); !strings.Contains(got, want) {
			t.Errorf("%v: the hint %q lacks %q", err, got, want)
		}
	}
}
