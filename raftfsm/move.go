package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands that move an app to another home region. The old home releases the app irrevocably before the new one
// adopts it, so it never has two homes. In between, a takeover of the old home excludes the app, and the new home
// waits until every region knows that. If the new home is lost meanwhile, an operator's takeover of it includes the
// app.
const (
	TypeAppLeave      Type = "app.leave"
	TypeHistoryImport Type = "history.import"
	TypeAppArrive     Type = "app.arrive"
)

// MaxImported bounds the deployments of one HistoryImport.
const MaxImported = 256

// AppLeave starts moving an app away from this region. It is refused while the app has unfinished deployments. Result: App.
type AppLeave struct {
	App string `json:"app"`
	To  string `json:"to"`
}

// HistoryImport adopts finished deployments of an app that is moving to this region. It is idempotent.
type HistoryImport struct {
	App         string                 `json:"app"`
	Epoch       uint64                 `json:"epoch"` // of the move
	Deployments []*starling.Deployment `json:"deployments"`
}

// AppArrive makes this region the home of an app that is on its way here.
type AppArrive struct {
	App     string   `json:"app"`
	Epoch   uint64   `json:"epoch"`             // of the move
	Secrets []Reseal `json:"secrets,omitempty"` // under this region's key
}

func errMoving(a *starling.App) error {
	return fmt.Errorf("%w: app %s is moving from region %s to %s: try again when the move is complete", starling.ErrUnavailable, a.Name, a.Home, a.Upkeep.Move.To)
}

func (t *tx) appLeave(p *AppLeave) (Result, error) {
	a, err := t.app(p.App)
	if err != nil {
		return Result{}, err
	}
	if p.To == t.region || !slices.Contains(t.knownRegions(), p.To) || t.lost(p.To) {
		return Result{}, starling.Invalidf("to", "%.80q is not another active region", p.To)
	}
	for r := range scan[starling.Deployment](t.reader, tableDeployments, byActive, nil) {
		if r.rec.App == p.App {
			return Result{}, fmt.Errorf("%w: deployment %s of app %s is %s: wait for it to finish, or cancel it", starling.ErrConflict, r.rec.ID, p.App, r.rec.Phase)
		}
	}
	t.adoptSecrets(p.App) // mirror them again, for a region that did not support secrets when they were set
	t.emit(starling.Event{Type: starling.EventAppMoving, App: p.App, Detail: p.To})
	move := starling.Move{To: p.To, Epoch: t.epochFrom(a.CurrentEpoch()+1, p.To)}
	return Result{App: t.changeUpkeep(p.App, func(u *starling.Upkeep) { u.Move = move })}, nil
}

// arriving returns an app that is on its way here.
func (t *tx) arriving(name string, epoch uint64) (*row[starling.App], error) {
	a := get[starling.App](t.reader, tableApps, byID, strKey(name))
	if a == nil || a.rec.Upkeep.Move != (starling.Move{To: t.region, Epoch: epoch}) {
		return nil, fmt.Errorf("%w: app %.80q is not moving to %s at epoch %d", starling.ErrConflict, name, t.region, epoch)
	}
	return a, nil
}

func (t *tx) historyImport(p *HistoryImport) (Result, error) {
	if _, err := t.arriving(p.App, p.Epoch); err != nil {
		return Result{}, err
	}
	if len(p.Deployments) > MaxImported {
		return Result{}, starling.Invalidf("deployments", "%d deployments exceed the limit of %d", len(p.Deployments), MaxImported)
	}
	taken := map[string]bool{}
	for _, d := range slices.Backward(p.Deployments) {
		if d == nil || d.App != p.App || !d.Phase.Terminal() || checkDeployment(d) != nil {
			return Result{}, starling.Invalidf("deployments", "must all be finished deployments of app %s", p.App)
		}
		old := t.deployment(d.ID)
		if _, own := t.archivedOf(strKey(t.region), d.ID); own || old != nil && old.mod != 0 {
			continue
		}
		d.Home, taken[d.ID] = t.region, true
		t.putDeployment(old, d)
	}
	t.unarchive(func(h Head) bool { return h.App == p.App && taken[h.ID] })
	return Result{}, nil
}

func (t *tx) appArrive(p *AppArrive) (Result, error) {
	a, err := t.arriving(p.App, p.Epoch)
	if err != nil {
		return Result{}, err
	}
	t.adoptApp(&starling.Takeover{From: t.region, To: t.region, Epoch: p.Epoch}, a, nil) // as if this region had taken the app over from itself
	for i := range p.Secrets {
		if _, err := t.reseal(&p.Secrets[i]); err != nil {
			return Result{}, err
		}
	}
	t.emit(starling.Event{Type: starling.EventAppMoved, App: p.App, Detail: a.rec.Home})
	return Result{}, nil
}
