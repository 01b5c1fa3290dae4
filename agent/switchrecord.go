package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A switch has two durable steps. The app's record holds the goal before anything is touched. The switch record
// is written when the new release is healthy and has the traffic, before the previous one is drained and stopped.
// An agent that starts without it undoes the switch, and one that finds it finishes the switch.
// A revert or rollback also writes it as unfinished, before any client leaves the previous release.

const (
	switchName    = "switch.json"
	switchVersion = 1
)

type switchRecord struct {
	Version    int            `json:"version"`
	Running    *starling.Goal `json:"running"`
	Unfinished bool           `json:"unfinished,omitempty"` // see appstate.Record.Unfinished
}

func (d appDir) recordSwitch(goal *starling.Goal) error {
	return d.writeSwitch(switchRecord{Running: goal})
}

func (d appDir) writeSwitch(s switchRecord) error {
	s.Version = switchVersion
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return writeDurably(d.join(switchName), b)
}

// forgetSwitch removes the switch record. The app's record must be on disk.
func (d appDir) forgetSwitch() error {
	if err := os.Remove(d.join(switchName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("remove the record of the last switch: %w", err)
	}
	return fsutil.SyncDir(string(d))
}

// recoverSwitch moves a switch that was committed, but not finished, into the app's record.
func (p *app) recoverSwitch(rec *appstate.Record) error {
	b, err := os.ReadFile(p.dir.join(switchName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s switchRecord
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err != nil {
		return err
	}
	if s.Version != switchVersion || s.Running == nil {
		return fmt.Errorf("version %d is not supported (this program reads %d)", s.Version, switchVersion)
	}
	if before := rec.Running; rec.Holds(s.Running.Artifact) && (before == nil || s.Running.Generation.Compare(before.Generation) > 0) {
		p.log.Info("finishing an interrupted switch", "generation", s.Running.Generation.String())
		rec.Running, rec.Since = s.Running, rec.SinceAfter(s.Running)
		if s.Unfinished {
			rec.Unfinished = s.Running.Generation
		}
		if b, err = json.Marshal(rec); err == nil {
			err = writeDurably(p.dir.join(recordName), b)
		}
		if err != nil {
			return err
		}
	}
	return p.dir.forgetSwitch()
}
