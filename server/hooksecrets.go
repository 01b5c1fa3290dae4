package server

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/notify"
	"github.com/starlingdeploy/starling/webhook"
)

// RotateWebhook implements httpapi.Backend.
func (s *Server) RotateWebhook(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	hook, ok := s.cfg.FSM.View().Webhook(name)
	if !ok {
		return nil, fmt.Errorf("webhook %.80q: %w in region %s", name, starling.ErrNotFound, s.cfg.Region)
	}
	asNew := starling.NewWebhook{Name: name, Kind: hook.Kind, Secret: r.Secret}
	if err := asNew.Check(); err != nil {
		return nil, err
	}
	var secrets hookSecrets
	if err := s.open("webhook "+name, hook.Sealed, &secrets); err != nil {
		return nil, err
	}
	out, err := s.turn(&secrets, hook.OldUntil, r, func() (string, error) { return s.newHookSecret(hook.Kind) })
	if err != nil {
		return nil, err
	}
	sealed, err := s.seal("webhook "+name, secrets)
	if err != nil {
		return nil, err
	}
	_, err = s.propose(ctx, actor, raftfsm.TypeWebhookRotate, raftfsm.SecretRotate{Name: name, Was: starling.DigestOf(hook.Sealed), Sealed: sealed, OldUntil: out.OldUntil})
	return out, err
}

// turn changes secrets as r says. During an overlap it is the newer secret that is replaced: so a rotation whose answer was lost
// can be repeated without cutting off those who still have the old one.
func (s *Server) turn(secrets *hookSecrets, oldUntil time.Time, r starling.SecretRotation, newSecret func() (string, error)) (*starling.RotatedSecret, error) {
	overlap, err := r.Check()
	if err != nil {
		return nil, err
	}
	out, now := &starling.RotatedSecret{}, s.cfg.Now()
	if r.Secret == "" && !r.Finish {
		if out.Secret, err = newSecret(); err != nil {
			return nil, err
		}
	}
	if !now.Before(oldUntil) {
		secrets.Old = secrets.Secret
	}
	if overlap == 0 {
		secrets.Old = ""
	} else {
		out.OldUntil = now.Add(overlap).UTC()
	}
	secrets.Secret = cmp.Or(r.Secret, out.Secret, secrets.Secret)
	return out, nil
}

// believe has verify try a webhook's secret and, during an overlap, the one before.
func (s *Server) believe(hook *starling.Webhook, verify func(secret string) error) error {
	var secrets hookSecrets
	if err := s.open("webhook "+hook.Name, hook.Sealed, &secrets); err != nil {
		return err
	}
	err := verify(secrets.Secret)
	if err != nil && secrets.Old != "" && s.cfg.Now().Before(hook.OldUntil) && verify(secrets.Old) == nil {
		return nil
	}
	return err
}

// RotateSink implements httpapi.Backend.
func (s *Server) RotateSink(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	k, ok := s.cfg.FSM.View().Sink(name)
	if !ok {
		return nil, fmt.Errorf("sink %.80q: %w in region %s", name, starling.ErrNotFound, s.cfg.Region)
	}
	var target notify.Target
	if err := s.open("sink "+name, k.Sealed, &target); err != nil {
		return nil, err
	}
	out, err := s.turnTarget(&target, r)
	if err != nil {
		return nil, err
	}
	asNew := starling.NewSink{Name: name, Kind: k.Kind, URL: target.URL, Secret: target.Secret}
	if err := asNew.Check(); err != nil {
		return nil, err
	}
	if asNew.Shown() != k.To {
		return nil, starling.WithHint("secret", "for another host, create another sink", "is no URL of %s", k.To)
	}
	sealed, err := s.seal("sink "+name, target)
	if err != nil {
		return nil, err
	}
	_, err = s.propose(ctx, actor, raftfsm.TypeSinkRotate, raftfsm.SecretRotate{Name: name, Was: starling.DigestOf(k.Sealed), Sealed: sealed, OldUntil: out.OldUntil})
	return out, err
}

// turnTarget is turn for a sink. Tokens and Slack's URLs are made by the other side, and overlap there.
func (s *Server) turnTarget(t *notify.Target, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	switch {
	case t.Kind == starling.SinkWebhook:
		secrets := hookSecrets{Secret: t.Secret, Old: t.Old}
		out, err := s.turn(&secrets, t.OldUntil, r, s.newSigningSecret)
		if err == nil {
			t.Secret, t.Old, t.OldUntil = secrets.Secret, secrets.Old, out.OldUntil
		}
		return out, err
	case r.Overlap != "" || r.Finish:
		return nil, starling.WithHint("overlap", "leave it out, and revoke the old one there afterwards", "a %s sink has one secret at a time", t.Kind)
	case r.Secret == "":
		return nil, starling.WithHint("secret", "the command line takes it from STARLING_SECRET", "is missing: %s makes it", t.Kind)
	case t.Kind == starling.SinkSlack:
		t.URL = r.Secret
	default:
		t.Secret = r.Secret
	}
	return &starling.RotatedSecret{}, nil
}

func (s *Server) newSigningSecret() (string, error) {
	key := make([]byte, hookSecretBytes)
	if _, err := io.ReadFull(s.cfg.Rand, key); err != nil {
		return "", fmt.Errorf("make a secret: %w", err)
	}
	return webhook.SecretPrefix + base64.StdEncoding.EncodeToString(key), nil
}

// post sends a message with the secret that the sink has now.
func (tl *teller) post(ctx context.Context, m *notify.Message) error {
	s, k := tl.t.s, tl.sink
	if now, ok := s.cfg.FSM.View().Sink(k.Name); ok && now.Made == k.Made {
		k = now
	}
	var target notify.Target
	if err := s.open("sink "+k.Name, k.Sealed, &target); err != nil {
		return err
	}
	return s.poster.Post(ctx, &target, m, tl.t.now())
}
