package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// loadRecord reads an app's record; one that does not exist is empty.
func loadRecord(dir appDir) (*appstate.Record, error) {
	b, err := os.ReadFile(dir.join(recordName))
	if errors.Is(err, os.ErrNotExist) {
		return &appstate.Record{Version: appstate.RecordVersion}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load record: %w", err)
	}
	var r appstate.Record
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("load record: %w: %w", starling.ErrCorrupt, err)
	}
	if r.Version != appstate.RecordVersion {
		return nil, fmt.Errorf("load record: version %d is not supported (this program reads %d)", r.Version, appstate.RecordVersion)
	}
	return &r, nil
}

// save starts a worker that writes the record.
func (p *app) save(rec appstate.Record) {
	p.async(func() appstate.Event {
		b, err := json.Marshal(rec)
		if err == nil {
			err = makeDirs(string(p.dir))
		}
		if err == nil {
			err = p.a.writeRecord(p.dir.join(recordName), b, rec.Urgent())
		}
		return appstate.Saved{Problem: problemOf(err)}
	})
}
