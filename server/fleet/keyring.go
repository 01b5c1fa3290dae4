package fleet

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Keys is the keyring of the region's gossip; *membership.Pool is one.
type Keys interface {
	Keyring() (*starling.Keyring, error)
	// ChangeKeyring takes a step at all members, if that is safe. It calls before once it knows so.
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

// ChangeKeyring implements httpapi.Fleet. The cells' keys come from the key in use, and without a seal_key_file so does the seal
// of secrets: both follow it. Each step may be repeated, and then does what is left.
func (s *Service) ChangeKeyring(ctx context.Context, actor string, c starling.KeyringChange) (*starling.Keyring, error) {
	if s.cfg.Keys == nil {
		return nil, errNoKeyring
	}
	if !s.rekeying.TryLock() {
		return nil, fmt.Errorf("%w: another keyring change is in progress", starling.ErrConflict)
	}
	defer s.rekeying.Unlock()
	ctx = context.WithoutCancel(ctx) // a caller who goes away leaves no step half done; each proposal has its bound
	err := s.cfg.Keys.ChangeKeyring(c, func() error {
		if c.Step != starling.KeyRemove {
			return nil
		}
		return s.applyGossipKey(ctx, actor) // the use before may have broken off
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

// applyGossipKey makes anew what comes from the gossip key.
func (s *Service) applyGossipKey(ctx context.Context, actor string) error {
	if err := s.RotateCells(ctx, actor, "", true); err != nil {
		return err
	}
	_, err := s.cfg.Secrets.Reseal(ctx, actor)
	return err
}
