//go:build linux

package artifactcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/unarchive"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pushSource turns the argument of artifact push into folders to pack.
type pushSource struct {
	image, unpack, file bool
	archs               []string
	excludes, includes  []string

	tmp    string // holds converted images or an extracted archive; empty: there are none
	single singleFile
}

// trees returns a folder for each architecture, or one under the key "". The caller calls close in any case.
func (s *pushSource) trees(cmd *cobra.Command, path string) (map[string]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, exit.With(exit.Usage, "artifact: "+err.Error())
	}
	s.image = s.image || !info.IsDir() && !s.unpack && !s.file
	if err := s.checkFlags(path, info); err != nil {
		return nil, exit.BadInput(err)
	}
	folder := path
	switch {
	case s.image:
		return s.images(cmd.Context(), path, info)
	case s.file:
		target, err := filepath.EvalSymlinks(path)
		s.single = singleFile{entry: filepath.Base(target), name: filepath.Base(path)}
		return map[string]string{"": filepath.Dir(target)}, err
	case s.unpack:
		if folder, err = s.extract(cmd.Context(), path); err != nil {
			return nil, err
		}
	}
	if oci.IsLayout(os.DirFS(folder)) {
		advice := "add --image"
		if s.unpack {
			advice = "replace --unpack with --image"
		}
		console.Note(cmd, "note: %s is an OCI layout, and is stored as plain files; %s to run it as a container", path, advice)
	}
	return s.byArch(folder), nil
}

func (s *pushSource) checkFlags(path string, info fs.FileInfo) error {
	switch plain := s.unpack || s.file; {
	case s.unpack && s.file, plain && s.image:
		return errors.New("specify only one of --unpack, --file and --image")
	case plain && info.IsDir():
		return fmt.Errorf("%s is a directory: push it without --unpack and --file", path)
	case plain && !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file: save its content to one first", path)
	case s.file && len(s.excludes)+len(s.archs) > 0:
		return errors.New("--exclude and --arch do not apply to --file: push a folder instead")
	case s.image && len(s.excludes) > 0:
		return suggestFileFlags(errors.New("--exclude applies only to folders, not to container images"), info)
	}
	for _, arch := range s.archs {
		if !slices.Contains(starling.Architectures, arch) {
			return fmt.Errorf("--arch %q: use %s", arch, strings.Join(starling.Architectures, " or "))
		}
	}
	return nil
}

// suggestFileFlags explains the failure of a file that was taken for an image.
func suggestFileFlags(err error, info fs.FileInfo) error {
	if info.IsDir() {
		return err
	}
	return starling.Advise(err, "if it is not a container image, use --unpack for the files in a tar, tar.gz, tar.zst or zip archive, or --file for the file itself")
}

func (s *pushSource) byArch(path string) map[string]string {
	if len(s.archs) == 0 {
		return map[string]string{"": path}
	}
	dirs := map[string]string{}
	for _, arch := range s.archs {
		dirs[arch] = filepath.Join(path, arch)
	}
	return dirs
}

func (s *pushSource) makeTemp() (err error) {
	if s.tmp, err = os.MkdirTemp("", "starling-push-"); err != nil {
		return starling.Advise(err, "set TMPDIR to a writable directory")
	}
	return nil
}

// extract returns a temporary folder with the files of an archive.
func (s *pushSource) extract(ctx context.Context, archive string) (string, error) {
	if err := s.makeTemp(); err != nil {
		return "", err
	}
	folder := filepath.Join(s.tmp, "files")
	err := untilUnchanged(ctx, func() error {
		if err := unarchive.Remove(folder); err != nil {
			return err
		}
		return unarchive.Extract(ctx, archive, folder)
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", archive, err)
	}
	root, err := os.OpenRoot(folder)
	if err != nil {
		return "", err
	}
	defer root.Close()
	for _, arch := range s.archs { // packing would follow a symlink to any folder of this computer
		if info, err := root.Stat(arch); err != nil || !info.IsDir() {
			return "", exit.BadInput(fmt.Errorf("--arch: %s has no directory %s at its top level", archive, arch))
		}
	}
	return folder, nil
}

func (s *pushSource) images(ctx context.Context, path string, info fs.FileInfo) (map[string]string, error) {
	if err := s.makeTemp(); err != nil {
		return nil, err
	}
	dirs := s.byArch(path)
	for arch, from := range dirs {
		if _, err := os.Stat(from); err != nil {
			from = path // a multi-architecture image index
		}
		dirs[arch] = filepath.Join(s.tmp, "image-"+arch)
		if err := s.convert(ctx, from, arch, dirs[arch]); err != nil {
			refusal := exit.With(exit.Usage, fmt.Sprintf("artifact: %s: %v", from, err))
			if isDiskFull(err) {
				return nil, starling.Advise(refusal, "%s", pushHint(err))
			}
			return nil, suggestFileFlags(refusal, info)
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

func (s *pushSource) close() error { return unarchive.Remove(s.tmp) }

// singleFile is the argument of --file. It is packed in place, as the only selected entry of its folder.
type singleFile struct {
	entry string // in the folder
	name  string // in the release; it differs if the argument is a symlink
}

// rename gives the packed file its name in the release. The zero value changes nothing.
func (f singleFile) rename(m *starling.Manifest) error {
	if f.entry == "" {
		return nil
	}
	if len(m.Files) != 1 || m.Files[0].Kind != starling.KindFile {
		return &fs.PathError{Op: "pack", Path: f.name, Err: fs.ErrNotExist}
	}
	m.Files[0].Path = f.name
	return nil
}
