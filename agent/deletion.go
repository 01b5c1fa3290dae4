package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// dataSinceFile holds the generation of the deletion that left the app's data behind.
func (d appDir) dataSinceFile() string {
	return filepath.Join(string(d), "..", "..", "deleted", filepath.Base(string(d))+".json")
}

// dataSince returns the deletion that left data in the directory, or zero.
func (d appDir) dataSince() (since starling.Generation, err error) {
	b, err := os.ReadFile(d.dataSinceFile())
	if errors.Is(err, fs.ErrNotExist) {
		return since, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &since)
	}
	return since, err
}

// markData records the deletion that leaves data in the directory, if there is any.
func (d appDir) markData(deletion starling.Generation) error {
	empty := func(name string) bool {
		left, err := os.ReadDir(d.join(name))
		return errors.Is(err, fs.ErrNotExist) || err == nil && len(left) == 0
	}
	if empty(dataName) && empty(volumesName) && empty(asideName) {
		return os.RemoveAll(d.dataSinceFile())
	}
	b, err := json.Marshal(deletion)
	if err != nil {
		return err
	}
	if err := makeDirs(filepath.Dir(d.dataSinceFile())); err != nil {
		return err
	}
	return writeDurably(d.dataSinceFile(), b)
}

// purge removes a deleted app's files, once it has stopped and its releases are gone.
func (o *appOps) purge(g *starling.Goal) error {
	err := errors.Join(o.out.Close(), o.releasePorts(false), o.dir.clear(g))
	if err == nil && g.Lineage.SetAside != "" {
		o.log.Warn("the deletion did not know this machine's app; any data is kept", "app_id", g.Lineage.SetAside, "below", filepath.Dir(o.dir.dataSinceFile()))
	}
	return err
}

// clear removes an app's directory, but keeps its data unless the goal sets Wipe. The record is removed last, so that an
// interrupted removal is retried.
func (d appDir) clear(g *starling.Goal) error {
	left, _ := os.ReadDir(d.join(releasesDir)) // as a rule, there are none
	for _, e := range left {
		if !g.Wipe && e.IsDir() && !strings.HasSuffix(e.Name(), doomedSuffix) {
			if err := d.keepWritten(d.join(releasesDir, e.Name()), nil); err != nil {
				return err
			}
		}
	}
	all, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range all {
		switch e.Name() {
		case recordName:
		case dataName, volumesName, asideName:
			if g.Wipe {
				err = errors.Join(err, removeData(d.join(e.Name())))
			} else if g.Lineage.SetAside != "" {
				err = errors.Join(err, d.setDataAside(e.Name(), g.Lineage.SetAside))
			}
		default:
			err = errors.Join(err, removeTree(d.join(e.Name())))
		}
	}
	if err = errors.Join(err, d.markData(g.Generation)); err != nil {
		return err
	}
	if err := os.Remove(d.join(recordName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = os.Remove(string(d)) // fails while the directory still holds data
	return nil
}

// setDataAside moves the data directory or the volumes to where no app can read it. A mount point stays in place.
func (d appDir) setDataAside(name, id string) error {
	parent := filepath.Dir(d.dataSinceFile())
	if err := makeDirs(parent); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, filepath.Base(string(d))+"."+filepath.Base(id)+".")
	if err != nil {
		return err
	}
	switch err := os.Rename(d.join(name), filepath.Join(dir, name)); {
	case errors.Is(err, unix.EBUSY), errors.Is(err, unix.EXDEV):
		return os.Remove(dir)
	case err != nil:
		return errors.Join(err, os.Remove(dir))
	}
	return nil
}

// removeData removes an app's data directory without following symlinks. A mount point is only emptied.
func removeData(dir string) error {
	err := os.RemoveAll(dir)
	if errors.Is(err, fs.ErrPermission) {
		err = removeTree(dir)
	}
	if errors.Is(err, unix.EBUSY) {
		return nil
	}
	return err
}

// forgetApp drops an app that has been purged.
func (a *Agent) forgetApp(name string) {
	a.reports.drop(name)
	a.reports.forget(starling.StagingName(name))
	a.drivers.Delete(name)
	delete(a.apps, name)
	if a.learned != nil { // a new app may be waiting for the name
		a.learned.apply()
	}
}
