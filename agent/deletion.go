package agent

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// clearAway removes a deleted app's files, once it has stopped and its releases are gone. The data directory is removed
// only if the goal sets Wipe.
func (p *app) clearAway() {
	if !p.rec.Goal.Deleted || p.op != nil || !p.resumed || p.now.goal != nil || p.download != nil || p.saving || p.saved < p.version ||
		len(p.rec.Releases) > 0 || len(p.removing) > 0 {
		return
	}
	p.cleared = true
	wipe := p.rec.Goal.Wipe
	p.a.run.work(func() { p.a.run.post(appRemoved{p: p, err: errors.Join(p.ops.out.Close(), p.dir.clear(wipe))}) })
}

// clear removes an app's directory, but keeps its data unless wipe is set. The record is removed last, so that an
// interrupted removal is retried.
func (d appDir) clear(wipe bool) error {
	all, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range all {
		switch e.Name() {
		case recordName:
		case dataName:
			if wipe {
				err = errors.Join(err, removeData(d.data()))
			}
		default:
			err = errors.Join(err, removeTree(d.join(e.Name())))
		}
	}
	if err != nil {
		return err
	}
	if err := os.Remove(d.join(recordName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = os.Remove(string(d)) // fails while the directory still holds data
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

// appRemoved carries the result of clearAway.
type appRemoved struct {
	light
	p   *app
	err error
}

func (e appRemoved) owner() *app { return e.p }

func (e appRemoved) apply() {
	p := e.p
	switch {
	case e.err != nil:
		p.log.Error("cannot clean up after the deleted app; retrying", "error", e.err)
		p.cleared = false
		p.later()
	case p.rec.Goal.Deleted:
		p.log.Info("the app was deleted", "with_its_data", p.rec.Goal.Wipe)
		p.a.reports.drop(p.name)
		p.a.drivers.Delete(p.name)
		delete(p.a.apps, p.name) // p.cleared keeps p inactive
	default: // a new app with this name was created meanwhile
		p.cleared = false
		p.changedRecord()
		p.reconcile()
	}
}
