package raftfsm

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// New servers cannot know which indexes earlier ones have used, as after another restore. So they start from an index that
// grows with the time: one IndexStep for each refoundInterval since refoundEpoch.
const (
	refoundEpoch    = 1767225600 // 2026-01-01
	refoundInterval = 600        // seconds
	maxRefoundSteps = 1 << 20    // keeps indexes below 2^53, which JavaScript can represent
)

// lostState stands for the state of a region's earlier servers, which stop if they return. index is the highest one known.
func lostState(region string, index uint64, recovered int, at time.Time) View {
	v := New(region).View()
	steps := uint64(min(max(0, at.Unix()-refoundEpoch)/refoundInterval, maxRefoundSteps))
	v.meta.Index, v.meta.Recovered = max(index, steps*IndexStep), max(recovered+1, int(at.Unix()))
	return v
}

// StartedAfter reports whether v belongs to servers that started empty after a backup was taken.
func (v View) StartedAfter(b Backup) bool { return v.beganAfter(b.meta.Clock) }

// AboveEarlierServers prepares v for Restore. On new servers it raises the index above those that earlier servers may
// have used, who may have restored the same backup. seen is the highest index that anyone reports.
func (v View) AboveEarlierServers(b Backup, seen uint64, at time.Time) View {
	if v.StartedAfter(b) {
		v.meta.Index = max(v.meta.Index, lostState(v.region, seen, 0, at).Index())
	}
	return v
}

// Refound returns the state with which new servers continue from a backup after all earlier ones are lost.
// seen is the highest index that a surviving machine has.
func (b Backup) Refound(at time.Time, actor string, seen uint64) (View, []starling.RestoreChange, error) {
	next, changes, err := lostState(b.region, seen, b.meta.Recovered, at).Restore(b, at, actor)
	if err != nil {
		return View{}, nil, err
	}
	next, err = next.WithTrailOf(New(b.region).View(), starling.AuditEntry{At: at, Action: "region.restore", Actor: actor})
	return next, changes, err
}

// EmptyAfter returns the state with which a removed region is founded again. index is the last one that another region saw of it.
func EmptyAfter(region string, index uint64, at time.Time) (View, error) {
	return lostState(region, index, 0, at).Recovered(at, "cluster join")
}

// refoundSlack is how long a new region may take to catch up with the takeover of its predecessor.
const refoundSlack = 24 * time.Hour

// Refounded reports whether new servers have founded a region again since it was taken over. Their log starts at an
// index derived from the time, whereas a restore in a running region adds only one IndexStep.
func (v View) Refounded(region string) bool {
	tk, ok := v.Takeover(region)
	if !ok {
		return false
	}
	index := v.MirrorIndex(region)
	if region == v.Region() {
		index = v.Index()
	}
	return index/IndexStep > tk.Mirror/IndexStep && index >= lostState(region, 0, 0, tk.At.Add(-refoundSlack)).Index()
}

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
