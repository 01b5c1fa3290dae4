package pushes

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/seal"
)

// RotateWebhook implements httpapi.Pushes.
func (s *Service) RotateWebhook(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	hook, ok := s.replica.View().Webhook(name)
	if !ok {
		return nil, fmt.Errorf("webhook %.80q: %w in region %s", name, starling.ErrNotFound, s.replica.Region)
	}
	asNew := starling.NewWebhook{Name: name, Kind: hook.Kind, Secret: r.Secret}
	if err := asNew.Check(); err != nil {
		return nil, err
	}
	var secrets seal.SharedSecret
	if err := s.replica.Sealer.Open("webhook "+name, hook.Sealed, &secrets); err != nil {
		return nil, err
	}
	out, err := secrets.Rotate(s.replica.Now(), hook.OldUntil, r, func() (string, error) { return s.newHookSecret(hook.Kind) })
	if err != nil {
		return nil, err
	}
	sealed, err := s.replica.Sealer.Seal("webhook "+name, secrets)
	if err != nil {
		return nil, err
	}
	_, err = s.replica.Propose(ctx, actor, raftfsm.TypeWebhookRotate, raftfsm.SecretRotate{Name: name, Was: starling.DigestOf(hook.Sealed), Sealed: sealed, OldUntil: out.OldUntil})
	return out, err
}

// verifyWithSecrets calls verify with a webhook's secret and, during a rotation's overlap, with the previous one.
func (s *Service) verifyWithSecrets(hook *starling.Webhook, verify func(secret string) error) error {
	var secrets seal.SharedSecret
	if err := s.replica.Sealer.Open("webhook "+hook.Name, hook.Sealed, &secrets); err != nil {
		return err
	}
	err := verify(secrets.Secret)
	if err != nil && secrets.Old != "" && s.replica.Now().Before(hook.OldUntil) && verify(secrets.Old) == nil {
		return nil
	}
	return err
}
