package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// inherited is the behaviour of an earlier agent that an app keeps after the upgrade.
type inherited struct {
	// Literal tells for each expandable argument whether that agent passed it literally. It never changes.
	Literal map[string]bool `json:"literal,omitempty"`
	// SurvivesDrain: the first release kept apps running on a draining machine. It lasts until the app stops or takes a new goal.
	// Absence from the list of draining machines does not end it: the feed that the previous agent saved may be outdated.
	SurvivesDrain bool `json:"survives_drain,omitempty"`
	// Defaults are that agent's, if it predates release df3a4fba. They apply if the servers have recorded no defaults, or later ones.
	Defaults starling.Defaults `json:"defaults,omitempty"`
	// UnmaskedLogs is set if the app's log files may hold secrets that this machine no longer knows.
	UnmaskedLogs bool `json:"unmasked_logs,omitempty"`
}

// inherit upgrades the state that an earlier agent left. It runs before the port book is opened.
func (p *app) inherit() error {
	running := p.rec.Running
	unstamped := running != nil && p.releases[running.Artifact] != nil && p.releases[running.Artifact].tree.Unstamped()
	var err error
	if p.rec.Inherited == nil {
		_, ports := os.Stat(filepath.Join(p.a.conf.DataDir, portsName))
		p.rec.Inherited = inheritedFrom(running, unstamped && errors.Is(ports, fs.ErrNotExist)) // the first release wrote neither file
		var b []byte
		if b, err = json.Marshal(p.rec); err == nil && running != nil { // saved now, because both files are about to exist
			err = writeDurably(p.dir.join(recordName), b)
		}
	}
	p.ops.literal, p.ops.defaults = p.rec.Inherited.Literal, p.rec.Inherited.Defaults
	if unstamped && len(slices.Concat(running.Deploy.Hooks.Pre, running.Deploy.Hooks.Post)) > 0 {
		// The first release did not record which files its hooks changed.
		err = errors.Join(err, p.releases[running.Artifact].tree.ExemptChanged())
	}
	return err
}

func inheritedFrom(running *starling.Goal, firstRelease bool) *inherited {
	in := &inherited{SurvivesDrain: firstRelease, UnmaskedLogs: true, Literal: map[string]bool{}}
	if firstRelease {
		in.Defaults = starling.Defaults1
	} else if running != nil { // df3a4fba left the record of a stopped app as it was
		in.Defaults = starling.Defaults2
	}
	if running != nil && !running.Deploy.ExpandsArguments() {
		for _, arg := range running.Deploy.ExpandableArguments() {
			in.Literal[arg] = firstRelease
		}
	}
	return in
}

func (p *app) survivesDrain() bool { return p.rec.Inherited != nil && p.rec.Inherited.SurvivesDrain }

// endInheritedDrain makes the app stop at the next drain, like any other. The caller saves the record.
func (p *app) endInheritedDrain() {
	if p.survivesDrain() {
		p.rec.Inherited.SurvivesDrain = false
	}
}
