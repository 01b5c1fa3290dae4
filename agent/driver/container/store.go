package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/artifact/oci"
)

// IDs are the host's user and group IDs of all containers: above those of useradd and systemd, below those of apps' own users.
var IDs = oci.IDRange{First: 1_900_000_000, Count: 1 << 26}

// Directories of a Store.
const (
	layersDir  = "layers"  // layers that hold their own content, by oci.Image.LayerID; earlier versions know only these
	stubsDir   = "stubs"   // layers whose content is in filesDir, by the same ID
	filesDir   = "files"   // an oci.FileStore
	impliedDir = "implied" // by the same ID: the directories that a layer only implies, separated by NUL
	probeDir   = "probe"
	scratchDir = "scratch" // what each running container writes
	initDir    = "init"    // a copy of this program
	trashDir   = "trash"
)

// Store holds the unpacked layers of all apps of a machine. It is safe for concurrent use.
type Store struct {
	Dir     string   // only root can enter it
	Runtime string   // empty: runc or crun from PATH
	Keeper  []string // the program that calls Main and Init
	Log     *slog.Logger

	mu         sync.Mutex
	unpacking  map[string]chan struct{} // by layer; closed when done
	hasInit    bool
	files      *oci.FileStore   // nil until it has been swept once
	sweepDue   bool             // files may have content that no layer uses
	spares     map[string]int64 // sizes, by name in the trash
	shortPaths map[string]bool  // by layer; see hasLongPaths
	probed     bool
	plain      bool // the probe found that stubs do not work
}

// Check returns why this machine cannot run containers, or nil.
func (s *Store) Check() error {
	switch {
	case os.Geteuid() != 0:
		return errors.New("container images need an agent that runs as root")
	case s.Keeper == nil:
		return errors.New("container images need an agent that runs keepers")
	}
	_, err := FindRuntime(s.Runtime)
	return err
}

// FindRuntime returns the path of the configured runtime, or of runc or crun if none is configured.
func FindRuntime(configured string) (string, error) {
	names := []string{"runc", "crun"}
	if configured != "" {
		names = []string{configured}
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", fmt.Errorf("this machine has no container runtime: install %s", strings.Join(names, " or "))
}

// Unpack makes the image in a release's files ready to run. marker is a file outside them that records its verification.
// A layer or a pack that it shares with one of the verified images, which must be the same app's, is not verified again.
func (s *Store) Unpack(ctx context.Context, files, marker string, verified []*oci.Image) error {
	img, err := oci.Open(files)
	if err != nil {
		return err
	}
	if err := errors.Join(img.CheckArch(runtime.GOARCH), s.prepare()); err != nil {
		return err
	}
	img.Trust(verified)
	unverified, inFull := !IsVerified(img, marker), false
	if unverified || s.awaitsUnpacking(files) {
		inFull = s.hasLongPaths(img)
		defer s.dropSpares()
	}
	var usage oci.Usage
	for i := range img.DiffIDs {
		unpacked, err := s.unpackLayer(ctx, img, i, inFull, &usage)
		shared := func(other *oci.Image) bool { return img.SharesLayer(other, i) }
		if err == nil && !unpacked && unverified && !slices.ContainsFunc(verified, shared) { // or an image could name another app's layer without having it
			err = img.VerifyLayer(ctx, i)
		}
		if err == nil && i > 0 && (unpacked || unverified) { // an image that 0.4.0 stored keeps the modes with which it has run
			err = s.recordImplied(ctx, img, i, unpacked)
		}
		if err != nil {
			return fmt.Errorf("unpack the image: %w", err)
		}
	}
	if !unverified {
		return nil
	}
	return os.WriteFile(marker, []byte(img.Claims()), 0o600)
}

// IsVerified reports whether Unpack has written marker for the layers that an image now lists. A release that has since run on the
// host may have rewritten that list. The markers of Starling 0.7.0 are empty.
func IsVerified(img *oci.Image, marker string) bool {
	text, err := os.ReadFile(marker)
	return err == nil && (string(text) == img.Claims() || len(text) == 0 && !img.IsSplit())
}

func (s *Store) prepare() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.openFiles(); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(s.Dir, initDir, initName)); s.hasInit && err == nil {
		return nil
	}
	err := installInit(filepath.Join(s.Dir, initDir), s.Keeper[0])
	s.hasInit = err == nil
	return err
}

// makeRoot makes a directory that is the root of a container's file system.
func makeRoot(dir string) error {
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755), os.Chown(dir, IDs.First, IDs.First))
}

// lock waits until nobody else unpacks a layer.
func (s *Store) lock(ctx context.Context, id string) error {
	for {
		s.mu.Lock()
		other, done := s.unpacking[id], make(chan struct{})
		if other == nil {
			if s.unpacking == nil {
				s.unpacking = map[string]chan struct{}{}
			}
			s.unpacking[id] = done
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unlock ends the unpacking of a layer. One that has failed may have left stored files.
func (s *Store) unlock(id string, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.unpacking[id])
	delete(s.unpacking, id)
	s.sweepDue = s.sweepDue || failed
	if err := s.sweepIfDue(); err != nil {
		s.Log.Warn("cannot remove unused files of images", "error", err)
	}
}

// Collect removes the layers that no running container and no release uses. releases lists the releases' files.
func (s *Store) Collect(releases func() ([]string, error)) error {
	if _, err := os.Stat(s.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	inUse, err := sweepScratch(filepath.Join(s.Dir, scratchDir))
	if err != nil {
		return err
	}
	return errors.Join(s.discard(inUse, releases), s.emptyTrash())
}

// discard moves unused layers to the trash. It holds the lock, so that Unpack does not find a layer that is about to go.
func (s *Store) discard(inUse map[string]bool, releases func() ([]string, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := releases()
	if err != nil {
		return err
	}
	for _, files := range all {
		if img, err := oci.Open(files); err == nil { // otherwise it is no image, or still being fetched
			for _, id := range img.LayerIDs() {
				root, _ := layerRoot(s.Dir, id)
				inUse[root] = true
			}
		}
	}
	wantSpares := slices.ContainsFunc(all, s.awaitsUnpacking)
	if !wantSpares {
		s.spares = nil
	}
	for _, format := range []string{layersDir, stubsDir} {
		entries, listErr := os.ReadDir(filepath.Join(s.Dir, format))
		if !errors.Is(listErr, fs.ErrNotExist) {
			err = errors.Join(err, listErr)
		}
		for _, e := range entries {
			dir := filepath.Join(s.Dir, format, e.Name())
			if !inUse[dir] && !inUse[filepath.Join(dir, rootName)] && s.unpacking[strings.TrimSuffix(e.Name(), partialSuffix)] == nil {
				err = errors.Join(err, s.trash(dir, wantSpares && format == stubsDir))
				s.sweepDue = true
			}
		}
	}
	return errors.Join(err, s.discardImplied(), s.sweepIfDue())
}
