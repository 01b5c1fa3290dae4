package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/host/mounts"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Temporary reports whether an agent's error may clear without a change to its settings, whatever its exit code.
// dataDir may be empty.
func Temporary(err error, dataDir string) bool {
	_, lateInterface := errors.AsType[missingInterface](err)
	_, lateFile := errors.AsType[*fs.PathError](err)
	if field, ok := errors.AsType[*starling.FieldError](err); ok && field.Hint == fileHint {
		lateFile = true
	}
	_, certErr := os.Stat(filepath.Join(dataDir, enrol.CertFile))
	revoked := errors.Is(err, starling.ErrForbidden) && certErr == nil // an operator can undo it at the servers
	return lateInterface || lateFile || revoked || errors.Is(err, starling.ErrClock) || errors.Is(err, enrol.ErrNoToken)
}

// CheckMounted fails while the file system of a data directory is not mounted. An agent would start as a new one there.
func CheckMounted(dataDir string) error {
	point, err := mounts.Pending(dataDir)
	if point != "" {
		return fmt.Errorf("data_dir: waiting for %s to be mounted, as /etc/fstab specifies", point)
	}
	return err
}

// fileHint marks the error of a field whose file cannot be used.
const fileHint = "check that it is the right file and that the agent's user can read it"

// lockFile remains in a data directory once an agent has started there.
const lockFile = "lock"

// advertiseFailure returns the error of an agent that has no address. A missing interface is a usage error only at the
// first start, when its name may be wrong. Later it is an ordinary failure, which any supervisor retries.
func advertiseFailure(err error, dataDir string) error {
	_, lateInterface := errors.AsType[missingInterface](err)
	if _, statErr := os.Stat(filepath.Join(dataDir, lockFile)); lateInterface && statErr == nil {
		return errors.New(err.Error() + "; the interface may not be up yet")
	}
	return err
}
