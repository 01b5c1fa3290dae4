package regions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// Limits on importing a moved app.
const (
	maxMovedLogs     = 100 // deployments whose logs are copied; the app cannot be deployed meanwhile
	importRoomWithin = time.Minute
)

// acceptMovedApps imports the apps that are moving to this region. Every step is idempotent, so a new leader can start over.
func (s *Service) acceptMovedApps(ctx context.Context, t *replica.Term) (failed error) {
	for _, a := range s.replica.Apps() {
		if a.Upkeep.Move.To != s.replica.Region {
			continue
		}
		if err := s.acceptApp(ctx, t, a); err != nil {
			failed = errors.Join(failed, fmt.Errorf("app %s from region %s: %w", a.Name, a.Home, err))
		}
	}
	return failed
}

func (s *Service) acceptApp(ctx context.Context, t *replica.Term, a *starling.App) (err error) {
	v := s.replica.View()
	for _, region := range slices.DeleteFunc(s.replica.OtherRegions(v), v.Lost) {
		w, err := route.Call(ctx, s.replica.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: a.Name})
		if err != nil {
			return err
		}
		if w.Move != a.Upkeep.Move { // that region could still claim the app in a takeover of its old home
			return fmt.Errorf("region %s is not aware of the move", region)
		}
	}
	arrival := raftfsm.AppArrive{App: a.Name, Epoch: a.Upkeep.Move.Epoch}
	if !v.Lost(a.Home) { // otherwise use the mirrored state, as after a takeover
		if arrival.Secrets, err = s.fetchSecrets(ctx, v, a); err != nil {
			return err
		}
		if err := errors.Join(s.fetchWebhooks(ctx, t, a), s.fetchHistory(ctx, t, a)); err != nil {
			return err
		}
	}
	if _, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeAppArrive, arrival); err != nil {
		return err
	}
	s.replica.Logger.Info("app moved to this region", "app", a.Name, "from", a.Home, "epoch", arrival.Epoch)
	return nil
}

// fetchSecrets seals every value of an app's secrets with this region's key, those of older releases too.
func (s *Service) fetchSecrets(ctx context.Context, v raftfsm.View, a *starling.App) (out []raftfsm.Reseal, _ error) {
	for _, secret := range v.AllSecrets() {
		if secret.App != a.Name || len(secret.Sealed) == 0 {
			continue
		}
		value, err := route.Call(ctx, s.replica.Router, a.Home, rpc.RouteMovedSecret, rpc.MoveAsk{App: a.Name, Secret: secret.Name, Version: secret.Version})
		if errors.Is(err, starling.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		sealed, err := s.replica.Sealer.Seal(secrets.Subject(a.Name, secret.Name), value)
		if err != nil {
			return nil, err
		}
		out = append(out, raftfsm.Reseal{App: a.Name, Name: secret.Name, Version: secret.Version, Was: starling.DigestOf(secret.Sealed), Sealed: sealed})
	}
	return out, nil
}

// fetchWebhooks copies an app's webhooks, unless their names are taken. Those in the old home region keep forwarding pushes.
func (s *Service) fetchWebhooks(ctx context.Context, t *replica.Term, a *starling.App) error {
	hooks, err := route.Call(ctx, s.replica.Router, a.Home, rpc.RouteMovedHooks, rpc.MoveAsk{App: a.Name})
	if err != nil {
		return err
	}
	for _, h := range hooks {
		if h.Webhook.Sealed, err = s.replica.Sealer.Seal("webhook "+h.Webhook.Name, h.Secrets); err != nil {
			return err
		}
		_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeWebhookCreate, raftfsm.WebhookCreate{Webhook: h.Webhook})
		if errors.Is(err, starling.ErrConflict) {
			s.replica.Logger.Info("webhook was not copied with its app", "app", a.Name, "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// fetchHistory imports all finished deployments of an app, no faster than they can be archived.
func (s *Service) fetchHistory(ctx context.Context, t *replica.Term, a *starling.App) error {
	room := func(v raftfsm.View) bool { return v.HistoryOf(s.replica.Region).Ended < raftfsm.MaxEndedDeployments }
	for q, logs := (rpc.MoveAsk{App: a.Name}), maxMovedLogs; ; {
		page, err := route.Call(ctx, s.replica.Router, a.Home, rpc.RouteMovedHistory, q)
		if err != nil || len(page) == 0 {
			return err
		}
		if !s.replica.WaitView(ctx, importRoomWithin, room) {
			return errors.New("the deployment archive is full: lower server.history.keep")
		}
		if _, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeHistoryImport, raftfsm.HistoryImport{App: a.Name, Epoch: a.Upkeep.Move.Epoch, Deployments: page}); err != nil {
			return err
		}
		if err := s.fetchLogs(ctx, a, page[:min(len(page), logs)]); err != nil { // caches may lose logs at any time, so this does not block the move
			s.replica.Logger.Warn("failed to move build logs with their app", "app", a.Name, "err", err)
		}
		q.Before, logs = page[len(page)-1].ID, max(0, logs-len(page))
	}
}

func (s *Service) fetchLogs(ctx context.Context, a *starling.App, ds []*starling.Deployment) error {
	for _, d := range ds {
		for _, log := range d.StoredLogs() {
			text, err := route.Call(ctx, s.replica.Router, a.Home, rpc.RouteMovedLog, rpc.MoveAsk{App: a.Name, Log: log})
			if err == nil {
				err = s.cfg.Artifacts.PutChunk(ctx, log, text)
			}
			if err != nil && !errors.Is(err, starling.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}
