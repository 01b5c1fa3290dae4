package artifact

import (
	"errors"
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Unstamped reports whether a finished tree lacks the record of file metadata that [Tree.Check] uses. Trees written by
// the first release have none. A tree whose Finish was interrupted before it wrote the record has its draft.
func (t *Tree) Unstamped() bool {
	_, err := t.dir.Stat(stampsFile)
	_, draftErr := t.dir.Stat(draftStampsFile)
	return errors.Is(err, fs.ErrNotExist) && errors.Is(draftErr, fs.ErrNotExist)
}

// ExemptChanged is Exempt for all changes since the tree was finished.
func (t *Tree) ExemptChanged() error {
	t.checkMu.Lock()
	defer t.checkMu.Unlock()
	now, _, err := t.survey(false)
	var stamps []stamp
	if err == nil {
		stamps, err = t.readStamps(now)
	}
	if err != nil {
		return fmt.Errorf("look for changes in %s: %w", t.artifact.Short(), err)
	}
	for i, f := range t.manifest.Files {
		if f.Kind == starling.KindDir && now[i].mode == unix.S_IFDIR|f.Mode {
			continue
		}
		if now[i].stamp != stamps[i] || f.Kind == starling.KindFile && now[i].size != f.Size {
			stamps[i] = stamp{inode: exemptInode}
		}
	}
	return t.writeStamps(stamps)
}
