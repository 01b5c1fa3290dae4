package fleet

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (s *Service) CreateJoinToken(ctx context.Context, actor string, n starling.NewJoinToken) (*starling.IssuedJoinToken, error) {
	if s.cfg.Enrolment == nil || s.cfg.CA == nil {
		return nil, fmt.Errorf("server %s has no enrolment authority, so no machine could use a join token: create one with starling tls ca enrol and set it in tls { enrol_cert, enrol_key }: %w",
			s.replica.Name, starling.ErrConflict)
	}
	if n.TTL < 0 || n.TTL.D() > raftfsm.MaxJoinTokenLife {
		return nil, starling.Invalidf("ttl", "%s is not between 0 and %d days", n.TTL, raftfsm.MaxJoinTokenLife/(24*time.Hour))
	}
	if n.Uses < 0 {
		return nil, starling.Invalidf("uses", "%d machines: use 1 to %d", n.Uses, starling.MaxMachinesPerRegion)
	}
	id, err := s.replica.NewID("jt-")
	if err != nil {
		return nil, err
	}
	text := starling.JoinTokenText{ID: id, CA: s.cfg.CA()}
	if _, err := io.ReadFull(s.replica.Rand, text.Secret[:]); err != nil {
		return nil, fmt.Errorf("generate a secret: %w", err)
	}
	k := starling.JoinToken{
		ID: id, Name: n.Name, Hash: text.Hash(), Zone: n.Zone, Tags: n.Tags, RemoveAfter: n.RemoveAfter, Roles: n.Roles, Sealed: n.Sealed,
		MaxUses: cmp.Or(n.Uses, starling.DefaultJoinTokenUses),
	}
	ttl := starling.DefaultJoinTokenTTL
	if k.Privileged() {
		ttl = starling.DefaultHostTokenTTL
	}
	k.CreatedAt = s.replica.StateTime().UTC()
	k.ExpiresAt = k.CreatedAt.Add(cmp.Or(n.TTL.D(), ttl))
	if err := s.checkPrivileged(&k); err != nil {
		return nil, err
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: k})
	if err != nil {
		return nil, err
	}
	return &starling.IssuedJoinToken{JoinToken: *res.JoinToken, Text: text.Text()}, nil
}

func (s *Service) JoinTokens() []*starling.JoinToken { return s.replica.View().JoinTokens() }

func (s *Service) RevokeJoinToken(ctx context.Context, actor, id string) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeJoinTokenRevoke, raftfsm.JoinTokenRevoke{ID: id})
	return err
}
