package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// inherit upgrades the state that an earlier agent left. It runs before the port book is opened.
func (p *app) inherit(rec *appstate.Record) error {
	running := rec.Running
	unstamped := running != nil && p.releases[running.Artifact] != nil && p.releases[running.Artifact].tree.Unstamped()
	var err error
	if rec.Inherited == nil {
		_, ports := os.Stat(filepath.Join(p.a.conf.DataDir, portsName))
		rec.Inherited = inheritedFrom(running, unstamped && errors.Is(ports, fs.ErrNotExist)) // the first release wrote neither file
		var b []byte
		if b, err = json.Marshal(rec); err == nil && running != nil { // saved now, because both files are about to exist
			err = writeDurably(p.dir.join(recordName), b)
		}
	}
	p.ops.literal, p.ops.stopsFirst = rec.Inherited.Literal, rec.Inherited.Defaults == starling.DefaultsStopFirst
	if unstamped && len(slices.Concat(running.Deploy.Hooks.Pre, running.Deploy.Hooks.Post)) > 0 {
		// The first release did not record which files its hooks changed.
		err = errors.Join(err, p.releases[running.Artifact].tree.ExemptChanged())
	}
	return err
}

func inheritedFrom(running *starling.Goal, firstRelease bool) *appstate.Inherited {
	in := &appstate.Inherited{SurvivesDrain: firstRelease, UnmaskedLogs: true, Literal: map[string]bool{}}
	if firstRelease {
		in.Defaults = starling.DefaultsStopFirst
	}
	if running != nil && !running.Deploy.ExpandsArguments() {
		for _, arg := range running.Deploy.ExpandableArguments() {
			in.Literal[arg] = firstRelease
		}
	}
	return in
}
