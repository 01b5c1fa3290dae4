package raftfsm

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// SecretRotate replaces the secret of a webhook or sink. Sealed holds both the new and the previous secret. It fails
// with ErrConflict if the stored value has changed since it was read.
type SecretRotate struct {
	Name     string          `json:"name"`
	Was      starling.Digest `json:"was"` // digest of the sealed value to replace
	Sealed   []byte          `json:"sealed"`
	OldUntil time.Time       `json:"old_until,omitzero"`
}

func (p *SecretRotate) check(sealed []byte) error {
	if starling.DigestOf(sealed) != p.Was {
		return fmt.Errorf("%w: the secret of %s has just changed: try again", starling.ErrConflict, p.Name)
	}
	return checkSealed(p.Sealed)
}

func (t *tx) webhookRotate(p *SecretRotate) (Result, error) {
	old := get[starling.Webhook](t.reader, tableWebhooks, byID, strKey(p.Name))
	if old == nil {
		return Result{}, fmt.Errorf("webhook %.80q: %w", p.Name, starling.ErrNotFound)
	}
	if err := p.check(old.rec.Sealed); err != nil {
		return Result{}, err
	}
	w := *old.rec
	w.Sealed, w.OldUntil = p.Sealed, p.OldUntil
	put(t, tableWebhooks, old, &row[starling.Webhook]{rec: &w})
	t.emit(starling.Event{Type: starling.EventWebhookRotated, Detail: w.Name})
	return Result{Webhook: &w}, nil
}

func (t *tx) sinkRotate(p *SecretRotate) (Result, error) {
	old := get[starling.Sink](t.reader, tableSinks, byID, strKey(p.Name))
	if old == nil {
		return Result{}, fmt.Errorf("sink %.80q: %w", p.Name, starling.ErrNotFound)
	}
	if err := p.check(old.rec.Sealed); err != nil {
		return Result{}, err
	}
	k := *old.rec
	k.Sealed, k.OldUntil = p.Sealed, p.OldUntil
	put(t, tableSinks, old, &row[starling.Sink]{rec: &k})
	t.emit(starling.Event{Type: starling.EventSinkRotated, Detail: k.Name})
	return Result{Sink: &k}, nil
}
