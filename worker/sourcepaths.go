package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	symlinkMode, submoduleMode = "120000", "160000"
	maxSymlinkBytes            = 4096
	pathspecsPerCall           = 200 // keeps a command line within the kernel's limit
)

// selection is the part of one commit that source.paths selects. It is valid while its mirror is locked.
type selection struct {
	*mirrors
	mirror, repo, sha string
	// pathspecs are compared group by group, so that an exclusion does not apply to a symlink's target.
	// Without any, the selection is the commit itself.
	pathspecs [][]string
	doubtful  bool // a path matches no file; if it is misspelt, reuse would ship old files
}

// ensure returns the commit that id names, and fetches it if the mirror lacks it.
func (m *mirrors) ensure(ctx context.Context, mirror, repo, id string) (string, error) {
	if commit := m.commitOf(ctx, mirror, id); commit != "" {
		return commit, nil
	}
	return m.fetch(ctx, mirror, repo, id)
}

// restrict narrows the selection to source.paths and the targets of their symlinks.
func (s *selection) restrict(ctx context.Context, source *starling.SourceSpec, out *buildLog) error {
	if len(source.PathList()) == 0 {
		return nil
	}
	empty, err := s.git.run(ctx, s.mirror, nil, "hash-object", "-t", "tree", "/dev/null")
	if err != nil {
		return err
	}
	empty = strings.TrimSpace(empty)
	for _, p := range source.PathList() {
		if strings.HasPrefix(p, "!") {
			continue
		}
		if unmatched, err := s.equalIn(ctx, empty, ":(glob)"+p); err != nil {
			return err
		} else if unmatched {
			out.printf("warning: %q in source.paths matches no file, so every commit is built", p)
			s.doubtful = true
		}
	}
	targets, err := s.linkTargets(ctx, empty, source.Pathspecs())
	for i, t := range targets {
		targets[i] = ":(literal)" + t
	}
	s.pathspecs = slices.AppendSeq([][]string{source.Pathspecs()}, slices.Chunk(targets, pathspecsPerCall))
	return err
}

// sameAs reports whether another commit has the same selected files. It is false for a commit that no longer exists.
func (s *selection) sameAs(ctx context.Context, other string) (bool, error) {
	if other == s.sha || other == "" || len(s.pathspecs) == 0 {
		return other == s.sha, nil
	}
	if _, err := s.ensure(ctx, s.mirror, s.repo, other); err != nil {
		if _, gone := errors.AsType[*missingError](err); gone {
			return false, nil
		}
		return false, err
	}
	for _, group := range s.pathspecs {
		if same, err := s.equalIn(ctx, other, group...); !same {
			return false, err
		}
	}
	return true, nil
}

// sameCheckoutAs is sameAs that also compares the attributes with which git writes the files.
func (s *selection) sameCheckoutAs(ctx context.Context, other string) (bool, error) {
	if other == s.sha || s.doubtful {
		return other == s.sha, nil
	}
	if same, err := s.sameAs(ctx, other); !same {
		return false, err
	}
	return s.equalIn(ctx, other, ":(glob)**/.gitattributes")
}

func (s *selection) equalIn(ctx context.Context, other string, pathspecs ...string) (bool, error) {
	_, err := s.git.run(ctx, s.mirror, nil, append([]string{"diff-tree", "-r", "--quiet", other, s.sha, "--"}, pathspecs...)...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return false, nil
	}
	return err == nil, err
}

// linkTargets returns the paths that a build can read through the symlinks in pathspecs.
func (s *selection) linkTargets(ctx context.Context, emptyTree string, pathspecs []string) ([]string, error) {
	var selected []string
	header := "" // the output alternates between headers and paths
	list := &records{f: func(record string) {
		if header == "" {
			header = record
			return
		}
		if strings.HasPrefix(header, ":000000 "+symlinkMode) {
			selected = append(selected, record)
		}
		header = ""
	}}
	args := append([]string{"diff-tree", "-r", "-z", emptyTree, s.sha, "--"}, pathspecs...)
	if _, err := s.git.call(ctx, gitCall{repo: s.mirror, output: list}, args...); err != nil || len(selected) == 0 {
		return nil, err
	}
	links, err := s.links(ctx)
	return links.Follow(selected), err
}

// links reads all symlinks and submodules of the commit.
func (s *selection) links(ctx context.Context) (buildinputs.Links, error) {
	links := buildinputs.Links{Symlinks: map[string]string{}, Submodules: map[string]bool{}}
	var names []string
	var ids, contents bytes.Buffer
	list := &records{f: func(record string) {
		entry, name, _ := strings.Cut(record, "\t")
		var id string
		var size int
		if strings.HasPrefix(entry, submoduleMode) {
			links.Submodules[name] = true
		} else if _, err := fmt.Sscanf(entry, symlinkMode+" blob %s %d", &id, &size); err == nil && size <= maxSymlinkBytes {
			names = append(names, name)
			ids.WriteString(id + "\n")
		}
	}}
	if _, err := s.git.call(ctx, gitCall{repo: s.mirror, output: list}, "ls-tree", "-r", "-z", "--long", s.sha); err != nil {
		return links, err
	}
	if _, err := s.git.call(ctx, gitCall{repo: s.mirror, input: &ids, output: &contents}, "cat-file", "--batch=%(objectsize)"); err != nil {
		return links, err
	}
	for _, name := range names {
		var size int
		if _, err := fmt.Fscanln(&contents, &size); err != nil {
			return links, fmt.Errorf("reading the symlink %q: %w", name, err)
		}
		links.Symlinks[name] = strings.TrimSuffix(string(contents.Next(size+1)), "\n")
	}
	return links, nil
}
