package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/catchup"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// dataSinceFile holds the generation of the deletion that left the app's data behind.
func (d appDir) dataSinceFile() string {
	return filepath.Join(string(d), "..", "..", "deleted", filepath.Base(string(d))+".json")
}

// deleteFirst starts the deletion that an offered goal is or follows, and reports whether there is one. It ignores
// an obsolete deletion.
func (a *Agent) deleteFirst(offered *starling.Goal) bool {
	var last *starling.Goal
	var since starling.Generation
	if p := a.apps[offered.App]; p != nil {
		last = p.rec.Goal
	}
	if catchup.Obsolete(offered, last) {
		return true
	}
	if last == nil && !offered.Lineage.Wiped.IsZero() {
		var err error
		if since, err = appDir(filepath.Join(a.conf.DataDir, appsDir, offered.App)).dataSince(); err != nil {
			a.log.Warn("cannot tell the age of a deleted app's data; keeping it", "app", offered.App, "error", err)
		}
	}
	g := catchup.Deletion(offered, last, since)
	if g == nil {
		return offered.Wipe && !since.IsZero() // this deletion has already left the data in place
	}
	p := a.app(g.App)
	if p.learn(g); p.rec.Goal != nil && p.failed() && !offered.Deleted {
		p.reportFailed(offered, fmt.Errorf("cannot stop the deleted app of the same name: %s", p.rec.Failed.Reason))
	}
	return true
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
	if empty(dataName) && empty(volumesName) {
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

// clearAway removes a deleted app's files, once it has stopped and its releases are gone. The data directory is removed
// only if the goal sets Wipe.
func (p *app) clearAway() {
	if !p.rec.Goal.Deleted || p.op != nil || !p.resumed || p.now.goal != nil || p.download != nil || p.saving || p.saved < p.version ||
		len(p.rec.Releases) > 0 || len(p.removing) > 0 {
		return
	}
	p.cleared = true
	g := p.rec.Goal
	p.a.run.work(func() { p.a.run.post(appRemoved{p: p, goal: g, err: errors.Join(p.ops.out.Close(), p.dir.clear(g))}) })
}

// clear removes an app's directory, but keeps its data unless the goal sets Wipe. The record is removed last, so that an
// interrupted removal is retried.
func (d appDir) clear(g *starling.Goal) error {
	all, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range all {
		switch e.Name() {
		case recordName:
		case dataName, volumesName:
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

// appRemoved carries the result of clearAway.
type appRemoved struct {
	light
	p    *app
	goal *starling.Goal
	err  error
}

func (e appRemoved) owner() *app { return e.p }

func (e appRemoved) apply() {
	p := e.p
	switch {
	case e.err != nil:
		p.log.Error("cannot clean up after the deleted app; retrying", "error", e.err)
		p.cleared = false
		p.later()
	case p.rec.Goal == e.goal:
		p.log.Info("the app was deleted", "with_its_data", p.rec.Goal.Wipe)
		if e.goal.Lineage.SetAside != "" {
			p.log.Warn("the deletion did not know this machine's app; any data is kept", "app_id", e.goal.Lineage.SetAside, "below", filepath.Dir(p.dir.dataSinceFile()))
		}
		p.a.reports.drop(p.name)
		p.a.drivers.Delete(p.name)
		delete(p.a.apps, p.name) // p.cleared keeps p inactive
		if p.a.learned != nil {  // a new app may be waiting for the name
			p.a.learned.apply()
		}
	default: // a newer goal has arrived meanwhile
		p.cleared = false
		p.changedRecord()
		p.reconcile()
	}
}
