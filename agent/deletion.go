package agent

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// clearAway removes what a deleted app has left on this machine, once nothing of it runs and its releases are gone.
// Its data goes only where the goal says so.
func (p *app) clearAway() {
	if !p.rec.Goal.Deleted || p.op != nil || !p.resumed || p.now.goal != nil || p.download != nil || p.saving || p.saved < p.version ||
		len(p.rec.Releases) > 0 || len(p.removing) > 0 {
		return
	}
	p.cleared = true
	wipe := p.rec.Goal.Wipe
	p.a.run.work(func() { p.a.run.post(clearedAway{p: p, err: errors.Join(p.ops.out.Close(), p.dir.clear(wipe))}) })
}

// clear removes all of an app but, without wipe, its data. The record goes last: what is interrupted is tried again.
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
	_ = os.Remove(string(d)) // it stays for as long as there is data in it
	return nil
}

// removeData removes what an app has written. It follows no link, and of a disk that is mounted there it removes what
// is on it.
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

// clearedAway ends what clearAway has begun.
type clearedAway struct {
	light
	p   *app
	err error
}

func (e clearedAway) owner() *app { return e.p }

func (e clearedAway) apply() {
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
		delete(p.a.apps, p.name) // and p does nothing any more
	default: // another one has got its name meanwhile
		p.cleared = false
		p.changedRecord()
		p.reconcile()
	}
}
