//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pushSource turns the argument of artifact push into folders to pack.
type pushSource struct {
	image    bool
	archs    []string
	excludes []string
	tmp      string // holds converted images; empty: there are none
}

// trees returns a folder for each architecture, or one under the key "". The caller calls close in any case.
func (s *pushSource) trees(cmd *cobra.Command, path string) (map[string]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, &exitError{exitUsage, "artifact: " + err.Error()}
	}
	s.image = s.image || !info.IsDir()
	if s.image && len(s.excludes) > 0 {
		return nil, usageError{errors.New("--exclude applies only to folders, not to container images")}
	}
	if !s.image && oci.IsLayout(os.DirFS(path)) {
		note(cmd, "note: %s is an OCI layout, and is stored as plain files; add --image to run it as a container", path)
	}
	dirs := map[string]string{}
	for _, arch := range s.archs {
		if !slices.Contains(starling.Architectures, arch) {
			return nil, usageError{fmt.Errorf("--arch %q: use %s", arch, strings.Join(starling.Architectures, " or "))}
		}
		dirs[arch] = filepath.Join(path, arch)
		if _, err := os.Stat(dirs[arch]); err != nil && s.image {
			dirs[arch] = path // a multi-architecture image index
		}
	}
	if len(dirs) == 0 {
		dirs[""] = path
	}
	if !s.image {
		return dirs, nil
	}
	if s.tmp, err = os.MkdirTemp("", "starling-push-"); err != nil {
		return nil, err
	}
	for arch, from := range dirs {
		dirs[arch] = filepath.Join(s.tmp, "image-"+arch)
		if err := s.convert(cmd.Context(), from, arch, dirs[arch]); err != nil {
			return nil, &exitError{exitUsage, fmt.Sprintf("artifact: %s: %v", from, err)}
		}
	}
	return dirs, nil
}

func (s *pushSource) convert(ctx context.Context, from, arch, to string) error {
	from, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	src, err := oci.OpenFiles(ctx, os.DirFS(filepath.Dir(from)), filepath.Base(from), s.tmp)
	if err != nil {
		return err
	}
	_, err = src.Import(ctx, arch, to)
	return errors.Join(err, src.Close())
}

func (s *pushSource) close() error { return os.RemoveAll(s.tmp) }
