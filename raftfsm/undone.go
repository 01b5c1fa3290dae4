package raftfsm

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxUndone bounds meta.Undone.
const maxUndone = 200

// undone describes a deployment that a restore has removed. Cordoned and absent machines may still run it.
type undone struct {
	Deployment string          `json:"deployment"`
	Settings   starling.Digest `json:"settings"` // see RunDigest
}

// RunSettings clears the fields that only govern how a release is rolled out.
func RunSettings(d starling.DeploySpec) starling.DeploySpec {
	var zero starling.DeploySpec
	d.Targets, d.Deadline, d.Keep, d.Hooks, d.Strategy = "", 0, 0, zero.Hooks, zero.Strategy
	d.Provenance, d.Attestation, d.RecordedDefaults = nil, "", zero.RecordedDefaults
	return d
}

// RunDigest identifies an app together with the RunSettings of one of its releases.
func RunDigest(app *starling.App, d starling.DeploySpec) (starling.Digest, error) {
	b, err := json.Marshal([]any{app.Name, starling.AppIdentity{ID: app.ID, DeletedAt: app.DeletedAt}, RunSettings(d)})
	if err != nil {
		return starling.Digest{}, fmt.Errorf("encode the settings of app %s: %w", app.Name, err)
	}
	return starling.DigestOf(b), nil
}

// Undone returns the RunDigest of a deployment that a restore has removed from this region.
func (v View) Undone(deployment string) (starling.Digest, bool) {
	for _, u := range v.meta.Undone {
		if u.Deployment == deployment {
			return u.Settings, true
		}
	}
	return starling.Digest{}, false
}

func (t *tx) rememberUndone(d *starling.Deployment) {
	if d.Generation.IsZero() || stopsApp(d.Order) {
		return
	}
	settings, err := RunDigest(&d.Spec, d.Spec.Deploy)
	if err != nil {
		t.fault("undo", tableDeployments, err)
		return
	}
	all := append(slices.Clip(t.meta.Undone), undone{d.ID, settings})
	t.meta.Undone = all[max(0, len(all)-maxUndone):]
}

// rememberUndoneOf records this region's deployments that the live state has and the restored one lacks.
func (t *tx) rememberUndoneOf(live View) {
	t.meta.Undone = live.meta.Undone
	for d := range scan[starling.Deployment](live.reader, tableDeployments, byMod, nil) {
		if t.deployment(d.rec.ID) == nil {
			t.rememberUndone(d.rec)
		}
	}
}
