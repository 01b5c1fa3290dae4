package fleet

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Keys is the region's gossip keyring. *membership.Pool implements it.
type Keys interface {
	Keyring() (*starling.Keyring, error)
	// ChangeKeyring applies a rotation step on all members, if that is safe. It calls before after the safety check.
	ChangeKeyring(c starling.KeyringChange, before func() error) error
}

var errNoKeyring = fmt.Errorf("%w: this server has no keyring", starling.ErrConflict)

// Keyring implements httpapi.Fleet.
func (s *Service) Keyring() (*starling.Keyring, error) {
	if s.cfg.Keys == nil {
		return nil, errNoKeyring
	}
	return s.cfg.Keys.Keyring()
}

// ChangeKeyring implements httpapi.Fleet. Cell keys derive from the primary gossip key, as does the seal key without
// a seal_key_file, so both rotate with it. Repeating a step completes any remaining work.
func (s *Service) ChangeKeyring(ctx context.Context, actor string, c starling.KeyringChange) (*starling.Keyring, error) {
	if s.cfg.Keys == nil {
		return nil, errNoKeyring
	}
	if !s.rekeying.TryLock() {
		return nil, fmt.Errorf("%w: another keyring change is in progress", starling.ErrConflict)
	}
	defer s.rekeying.Unlock()
	ctx = context.WithoutCancel(ctx) // a client disconnect must not interrupt a step; each proposal has its own timeout
	err := s.cfg.Keys.ChangeKeyring(c, func() error {
		if c.Step != starling.KeyRemove {
			return nil
		}
		return s.applyGossipKey(ctx, actor) // the preceding "use" step may have been interrupted
	})
	if err != nil {
		return nil, err
	}
	s.replica.Logger.Info("changed the gossip keyring", "step", c.Step, "actor", actor)
	if c.Step == starling.KeyUse {
		if err := s.applyGossipKey(ctx, actor); err != nil {
			return nil, fmt.Errorf("the key is in use, but cells and secrets may not have switched to it: run the command again: %w", err)
		}
	}
	return s.cfg.Keys.Keyring()
}

// applyGossipKey rotates the cell keys and reseals secrets after a change of gossip key.
func (s *Service) applyGossipKey(ctx context.Context, actor string) error {
	if err := s.RotateCells(ctx, actor, "", true); err != nil {
		return err
	}
	_, err := s.cfg.Secrets.Reseal(ctx, actor)
	return err
}
