package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// load reads what earlier runs have left.
func (a *Agent) load() error {
	entries, err := os.ReadDir(filepath.Join(a.conf.DataDir, appsDir))
	if err != nil {
		return fmt.Errorf("load: %w", err)
	}
	if a.users != nil {
		if err := a.users.open(a.conf.DataDir); err != nil {
			return err
		}
	}
	for _, e := range entries {
		if !e.IsDir() || starling.CheckName("app", e.Name()) != nil {
			continue
		}
		p := a.app(e.Name())
		if err := fault.Safely(p.load); err != nil {
			fault.Log(p.log, err)
			p.log.Error("cannot read the app's state on disk; the app is not managed until the agent restarts", "error", err)
			p.step(appstate.LoadFailed{Reason: "load the app: " + err.Error()})
		}
	}
	var running []string
	for name, p := range a.apps {
		if p.state.Record().Running != nil {
			running = append(running, name)
		}
	}
	return a.ports.open(a.conf.DataDir, a.conf.Ports, a.conf.Env, running)
}

// load reads the record and opens the releases that it names.
func (p *app) load() error {
	rec, err := loadRecord(p.dir)
	switch {
	case errors.Is(err, starling.ErrCorrupt):
		// Only a broken disk does that. The servers know the goal; caches and peers the rest.
		p.log.Error("moving the corrupt app record aside; starting with an empty one", "error", err)
		rec = new(appstate.NewRecord())
		rec.Inherited.UnmaskedLogs = true
		p.state = appstate.New(*rec, *p.a.node(), false)
		if err := os.Rename(p.dir.join(recordName), p.dir.join(recordName+".corrupt")); err != nil {
			return err
		}
	case err != nil:
		return err
	}
	unsaved := rec.Failed != nil && starling.RefusesSplitImage(rec.Failed.Reason)
	if unsaved { // 0.7.0 has refused an image that this version reads
		rec.Failed = nil
	}
	defer func() { p.state = appstate.New(*rec, *p.a.node(), unsaved) }() // also after a panic: the app keeps its port
	if err := p.recoverSwitch(rec); err != nil {
		p.log.Error("cannot recover the last switch", "error", err)
	}
	known := map[string]bool{}
	for _, e := range rec.Releases {
		known[filepath.Base(p.dir.release(e.Artifact))] = true
		if e.Complete && !p.openComplete(e.Artifact, rec.Running) {
			rec.Discard(e.Artifact)
			unsaved = true
		}
	}
	if err := p.inherit(rec); err != nil {
		p.log.Error("cannot save the state inherited from the previous agent", "error", err)
	}
	unsaved = p.inheritUser(rec) || unsaved
	if err := p.sweep(known); err != nil {
		p.log.Warn("cannot scan for leftovers", "error", err)
	}
	return nil
}

// openComplete opens a release that the record calls complete. One that is of no
// use will be fetched again if it is wanted.
func (p *app) openComplete(d starling.Digest, running *starling.Goal) (usable bool) {
	rel, err := openRelease(p.dir, d)
	if err == nil && !rel.tree.Finished() {
		err = errors.Join(starling.ErrCorrupt, rel.close())
	}
	runs := running != nil && running.Artifact == d
	switch {
	case err == nil:
		p.releases[d] = rel
		p.a.catalog.add(rel)
	case errors.Is(err, starling.ErrNotFound) && !runs: // its removal was quicker than the record of it
		p.log.Info("a release is no longer on disk", "artifact", d.Short())
		return false
	case errors.Is(err, starling.ErrNotFound), errors.Is(err, starling.ErrCorrupt), starling.IsInvalid(err):
		p.log.Error("a release on disk is unusable", "artifact", d.Short(), "error", err)
		return false
	default: // it may run nevertheless
		p.log.Error("cannot read a release or serve it to peers", "artifact", d.Short(), "error", err)
	}
	return true
}

// sweep removes what the record does not know.
func (p *app) sweep(known map[string]bool) error {
	entries, err := os.ReadDir(p.dir.join(releasesDir))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, e := range entries {
		if !known[e.Name()] {
			dir := p.dir.join(releasesDir, e.Name())
			if e.IsDir() && !strings.HasSuffix(dir, doomedSuffix) {
				if err := p.dir.keepWritten(dir, nil); err != nil {
					p.log.Warn("cannot remove leftovers", "path", dir, "error", err)
					continue
				}
			}
			path, err := doom(dir) // now: it may be fetched again in a moment
			if err != nil {
				return err
			}
			p.a.run.work(func() {
				if err := removeTree(path); err != nil {
					p.log.Warn("cannot remove leftovers", "path", path, "error", err)
				}
			})
		}
	}
	return nil
}
