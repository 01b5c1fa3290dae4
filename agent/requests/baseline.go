package requests

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The traffic from before a switch cannot be measured again, so it is stored in Config.BaselineFile: a TrafficReport in JSON.
// The file is not synced. Without it, a verdict says that it had nothing to compare with.

// loadBaseline returns the stored report, or nil.
func (t *Tracker) loadBaseline() *starling.TrafficReport {
	var stored *starling.TrafficReport
	text, err := os.ReadFile(t.conf.BaselineFile)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.conf.Log.Warn("cannot read the request counts from before the last switch", "error", err)
		return nil
	}
	return stored.Checked(1)
}

// saveBaseline stores the report once after each switch. The caller holds collecting.
func (t *Tracker) saveBaseline() {
	report := t.Report()
	if report == nil || t.conf.BaselineFile == "" || t.stored.Of(report.Releases[0].Deployment).Machines > 0 {
		return
	}
	t.stored = report
	text, err := json.Marshal(report)
	if err == nil {
		err = os.WriteFile(t.conf.BaselineFile, text, 0o600)
	}
	if err != nil {
		t.conf.Log.Warn("cannot store the request counts from before the switch", "error", err)
	}
}
