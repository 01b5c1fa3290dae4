package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/route"
)

// Bounds of an arrival.
const (
	maxMovedLogs     = 100 // deployments whose logs come along: nobody can deploy while they do
	importRoomWithin = time.Minute
)

// welcome takes the apps that are on their way to this region. Every step is harmless twice, so any leader may begin anew.
func (t *term) welcome(ctx context.Context) (failed error) {
	for _, a := range t.s.Apps() {
		if a.Upkeep.Move.To != t.s.cfg.Region {
			continue
		}
		if err := t.arrive(ctx, a); err != nil {
			failed = errors.Join(failed, fmt.Errorf("app %s from region %s: %w", a.Name, a.Home, err))
		}
	}
	return failed
}

func (t *term) arrive(ctx context.Context, a *starling.App) (err error) {
	v := t.s.cfg.FSM.View()
	for _, region := range slices.DeleteFunc(t.s.otherRegions(v), v.Lost) {
		w, err := route.Call(ctx, t.s.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: a.Name})
		if err != nil {
			return err
		}
		if w.Move != a.Upkeep.Move { // it could still take the app over with its old home
			return fmt.Errorf("region %s is not aware of the move", region)
		}
	}
	arrival := raftfsm.AppArrive{App: a.Name, Epoch: a.Upkeep.Move.Epoch}
	if !v.Lost(a.Home) { // else the copies must do, as after a takeover
		if arrival.Secrets, err = t.fetchSecrets(ctx, v, a); err != nil {
			return err
		}
		if err := errors.Join(t.fetchWebhooks(ctx, a), t.fetchHistory(ctx, a)); err != nil {
			return err
		}
	}
	if _, err := t.s.propose(ctx, t.actor(), raftfsm.TypeAppArrive, arrival); err != nil {
		return err
	}
	t.s.cfg.Logger.Info("app moved to this region", "app", a.Name, "from", a.Home, "epoch", arrival.Epoch)
	return nil
}

// fetchSecrets seals every value of an app's secrets with this region's key, those of older releases too.
func (t *term) fetchSecrets(ctx context.Context, v raftfsm.View, a *starling.App) (out []raftfsm.Reseal, _ error) {
	for _, s := range v.AllSecrets() {
		if s.App != a.Name || len(s.Sealed) == 0 {
			continue
		}
		value, err := route.Call(ctx, t.s.Router, a.Home, rpc.RouteMovedSecret, rpc.MoveAsk{App: a.Name, Secret: s.Name, Version: s.Version})
		if errors.Is(err, starling.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		sealed, err := t.s.sealer.Seal(sealedSecret(a.Name, s.Name), value)
		if err != nil {
			return nil, err
		}
		out = append(out, raftfsm.Reseal{App: a.Name, Name: s.Name, Version: s.Version, Was: starling.DigestOf(s.Sealed), Sealed: sealed})
	}
	return out, nil
}

// fetchWebhooks copies the webhooks that name an app, where the name is free. Those of the old home go on passing pushes on.
func (t *term) fetchWebhooks(ctx context.Context, a *starling.App) error {
	hooks, err := route.Call(ctx, t.s.Router, a.Home, rpc.RouteMovedHooks, rpc.MoveAsk{App: a.Name})
	if err != nil {
		return err
	}
	for _, h := range hooks {
		if h.Webhook.Sealed, err = t.s.sealer.Seal("webhook "+h.Webhook.Name, h.Secrets); err != nil {
			return err
		}
		_, err := t.s.propose(ctx, t.actor(), raftfsm.TypeWebhookCreate, raftfsm.WebhookCreate{Webhook: h.Webhook})
		if errors.Is(err, starling.ErrConflict) {
			t.s.cfg.Logger.Info("webhook was not copied with its app", "app", a.Name, "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// fetchHistory makes all ended deployments of an app this region's own, no faster than the archive takes them.
func (t *term) fetchHistory(ctx context.Context, a *starling.App) error {
	room := func(v raftfsm.View) bool { return v.HistoryOf(t.s.cfg.Region).Ended < raftfsm.MaxEndedDeployments }
	for q, logs := (rpc.MoveAsk{App: a.Name}), maxMovedLogs; ; {
		page, err := route.Call(ctx, t.s.Router, a.Home, rpc.RouteMovedHistory, q)
		if err != nil || len(page) == 0 {
			return err
		}
		if !t.s.waitView(ctx, importRoomWithin, room) {
			return errors.New("the deployment archive is full: lower server.history.keep")
		}
		if _, err := t.s.propose(ctx, t.actor(), raftfsm.TypeHistoryImport, raftfsm.HistoryImport{App: a.Name, Epoch: a.Upkeep.Move.Epoch, Deployments: page}); err != nil {
			return err
		}
		if err := t.fetchLogs(ctx, a, page[:min(len(page), logs)]); err != nil { // caches may lose logs at any time: no app waits for them
			t.s.cfg.Logger.Warn("failed to move build logs with their app", "app", a.Name, "err", err)
		}
		q.Before, logs = page[len(page)-1].ID, max(0, logs-len(page))
	}
}

func (t *term) fetchLogs(ctx context.Context, a *starling.App, ds []*starling.Deployment) error {
	for _, d := range ds {
		for _, log := range d.StoredLogs() {
			text, err := route.Call(ctx, t.s.Router, a.Home, rpc.RouteMovedLog, rpc.MoveAsk{App: a.Name, Log: log})
			if err == nil {
				err = t.s.Artifacts.PutChunk(ctx, log, text)
			}
			if err != nil && !errors.Is(err, starling.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}
