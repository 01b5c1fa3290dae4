package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// envBinary is the variable that holds the path of the binaryCopy.
const envBinary = "STARLING_BIN"

// binaryCopy is a copy of the agent's program for apps to run. The original may be in a directory that their users
// cannot enter, and an upgrade may remove it. The copy's path never changes, because keepers outlive the agent.
type binaryCopy struct {
	source, path string

	mu      sync.Mutex
	current bool // this process has written the copy
}

func newBinaryCopy(dataDir string) *binaryCopy {
	return &binaryCopy{source: "/proc/self/exe", path: filepath.Join(dataDir, "bin", "starling")}
}

// usesBinary reports whether a release gets the copy. Only specs that mention the variable do, so that other machines
// do not spend the disk space. A value in the machine's env takes precedence.
func (o *appOps) usesBinary(d *starling.DeploySpec) bool {
	if _, set := o.env[envBinary]; set || d.Container != nil {
		return false
	}
	spec, err := json.Marshal(d)
	return err == nil && bytes.Contains(spec, []byte(envBinary))
}

// provideBinary installs the copy if a release uses it. An earlier agent's copy is accepted if it cannot be replaced,
// so that a full disk prevents no restart or rollback.
func (o *appOps) provideBinary(d *starling.DeploySpec) error {
	if !o.usesBinary(d) {
		return nil
	}
	if err := o.binary.install(); err != nil {
		if !o.binary.exists() {
			return fmt.Errorf("install $%s: %w", envBinary, err)
		}
		o.log.Warn("cannot update $"+envBinary+"; the previous copy stays in use", "error", err)
	}
	return nil
}

func (b *binaryCopy) exists() bool {
	_, err := os.Stat(b.path)
	return err == nil
}

// install replaces the copy atomically, once for each start of the agent. Running processes keep the previous file.
func (b *binaryCopy) install() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.current && b.exists() {
		return nil
	}
	dir, temporary := filepath.Dir(b.path), b.path+".new"
	if err := makeDirs(dir); err != nil {
		return err
	}
	if err := makeSearchable(dir); err != nil {
		return err
	}
	if err := copyProgram(temporary, b.source); err != nil {
		return errors.Join(err, os.RemoveAll(temporary))
	}
	if err := os.Rename(temporary, b.path); err != nil {
		return err
	}
	b.current = true
	return fsutil.SyncDir(dir)
}

// copyProgram makes a durable copy that every user can execute.
func copyProgram(name, source string) error {
	from, err := os.Open(source)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := writeProgram(name, from); err != nil {
		return err
	}
	written, err := os.Open(name) // synced separately, so that forks do not wait for the disk
	if err != nil {
		return err
	}
	return errors.Join(written.Sync(), written.Close())
}

// writeProgram delays forks, because a child that inherits the descriptor makes executing the file fail with ETXTBSY.
func writeProgram(name string, content io.Reader) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	to, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, content)
	return errors.Join(err, to.Chmod(0o755), to.Close())
}
