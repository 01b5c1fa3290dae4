package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/starlingdeploy/starling/agent/inuse"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release below both limits is written anew: that costs less than the search of all processes that recycling needs.
const (
	recycleFromFiles = 32
	recycleFromBytes = 256 << 10
)

// retired is a release or a spare that is being removed. A download may first take files from it.
type retired struct {
	ready   chan struct{}  // closed once the fields below are set
	tree    *artifact.Tree // nil: it cannot be recycled
	path    string
	private bool // no process has ever used it

	released context.Context // done once the download no longer needs it
	release  context.CancelFunc
	taking   sync.Mutex // held while files are moved: a concurrent removal could follow a directory into the new tree
}

// newRetired returns a release whose files a download may take until ctx ends.
func newRetired(ctx context.Context) *retired {
	r := &retired{ready: make(chan struct{})}
	r.released, r.release = context.WithCancel(ctx)
	return r
}

// offer makes a closed release available to the download, and then removes what remains. The directory is first renamed
// durably, so that a crash cannot leave a release from which files have been taken.
func (r *retired) offer(rel *release, dir string) (err error) {
	if r.path, err = doom(dir); err == nil {
		err = fsutil.SyncDir(filepath.Dir(dir))
	}
	if err != nil {
		r.withhold()
		return err
	}
	r.tree = rel.tree
	return r.lend()
}

// lend lets the download take files from r.tree, and then removes r.path.
func (r *retired) lend() error {
	close(r.ready)
	<-r.released.Done()
	r.taking.Lock()
	defer r.taking.Unlock()
	return removeTree(r.path)
}

// withhold is called instead of offer if the release must stay on disk. The download then gets no files. r may be nil.
func (r *retired) withhold() {
	if r != nil {
		close(r.ready)
	}
}

// discard lets the removal proceed. r may be nil.
func (r *retired) discard() {
	if r != nil {
		r.release()
	}
}

// recycle creates a tree from the retired one. It returns errors.ErrUnsupported if there is none. r may be nil.
func (r *retired) recycle(dir *os.Root, digest starling.Digest, m *starling.Manifest) (*artifact.Tree, error) {
	if r == nil {
		return nil, errors.ErrUnsupported
	}
	<-r.ready
	defer r.release()
	r.taking.Lock()
	defer r.taking.Unlock()
	small := len(m.Files) < recycleFromFiles && m.Bytes() < recycleFromBytes
	if small || r.tree == nil || r.released.Err() != nil {
		return nil, errors.ErrUnsupported
	}
	if !r.private {
		if err := inuse.Check(filepath.Base(r.path)); err != nil {
			return nil, err
		}
	}
	from, err := os.OpenRoot(r.path)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	return artifact.RecycleTree(dir, digest, m, r.tree, from)
}

// createTree creates the download's tree in the cheapest way that works.
func (d *download) createTree(dir *os.Root, digest starling.Digest, m *starling.Manifest) (*artifact.Tree, error) {
	ways := []treeMaker{d.retired.recycle}
	if len(d.olds) > 0 {
		ways = []treeMaker{d.olds[0].linkLayers, d.retired.recycle, d.olds[0].reflink}
	}
	for _, create := range ways {
		tree, err := create(dir, digest, m)
		if err == nil {
			return tree, nil
		}
		if !errors.Is(err, errors.ErrUnsupported) {
			d.log.Info("cannot reuse the files of an earlier release", "error", err)
		}
	}
	return artifact.CreateTree(dir, digest, m)
}

type treeMaker func(*os.Root, starling.Digest, *starling.Manifest) (*artifact.Tree, error)

func (r *release) reflink(dir *os.Root, digest starling.Digest, m *starling.Manifest) (*artifact.Tree, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.closed {
		return nil, errors.ErrUnsupported
	}
	return artifact.ReflinkTree(dir, digest, m, r.tree)
}
