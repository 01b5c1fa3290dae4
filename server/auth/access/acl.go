package access

import (
	"context"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	secretPrefix      = "st_"
	secretBytes       = 32
	maxSecret         = 256
	maxTokenTTL       = 10 * 365 * 24 * time.Hour
	maxTokenNameBytes = 128
)

// Authenticate implements httpapi.Access. A token is found by the SHA-256 of its secret,
// so that how long the search takes says nothing about any secret.
func (s *Service) Authenticate(secret string) (*starling.Token, error) {
	if s.cfg.Session != nil && strings.HasPrefix(secret, starling.SessionSecretPrefix) {
		return s.cfg.Session(secret)
	}
	if len(secret) > maxSecret {
		secret = secret[:maxSecret]
	}
	hash := starling.DigestOf([]byte(secret))
	starting := s.replica.CaughtUp != nil && !s.replica.CaughtUp() // before the lookup, which must not see an older state
	t, ok := s.replica.View().TokenByHash(hash)
	switch {
	case !ok && starting:
		return nil, fmt.Errorf("server %s has not applied its log yet and cannot verify the token: %w", s.replica.Name, starling.ErrUnavailable)
	case !ok || subtle.ConstantTimeCompare(t.Hash[:], hash[:]) != 1:
		return nil, fmt.Errorf("unknown token: %w", starling.ErrForbidden)
	case t.Revoked:
		return nil, fmt.Errorf("token %s was revoked: %w", t.ID, starling.ErrForbidden)
	case !t.ExpiresAt.IsZero() && !s.replica.Now().Before(t.ExpiresAt):
		return nil, fmt.Errorf("token %s has expired: %w", t.ID, starling.ErrForbidden)
	case !t.Role.Valid() && t.Grant == nil:
		return nil, fmt.Errorf("token %s has an unknown role: %w", t.ID, starling.ErrForbidden)
	}
	return t, nil
}

func (s *Service) BootstrapToken(ctx context.Context) (*starling.IssuedToken, error) {
	t, err := s.newToken(starling.NewToken{Name: "bootstrap", Role: starling.ACLOperator})
	if err != nil {
		return nil, err
	}
	res, err := s.replica.Propose(ctx, "bootstrap", raftfsm.TypeTokenBootstrap, raftfsm.TokenBootstrap{Token: t.Token})
	return issued(t, res, err)
}

func (s *Service) CreateToken(ctx context.Context, actor string, n starling.NewToken) (*starling.IssuedToken, error) {
	t, err := s.newToken(n)
	if err != nil {
		return nil, err
	}
	// A region of the previous release would drop it. Only the first such token asks, so that it can be replaced while a region is unreachable.
	if t.ReadsRoutes() && !slices.ContainsFunc(s.Tokens(), (*starling.Token).ReadsRoutes) {
		if err := s.replica.AllRegionsAt(ctx, raftfsm.LevelReadRoutes, "any"); err != nil {
			return nil, fmt.Errorf("%w: a token can have %s %v", starling.ErrConflict, starling.ActReadRoutes, err)
		}
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeTokenCreate, raftfsm.TokenCreate{Token: t.Token})
	return issued(t, res, err)
}

// issued joins the committed record to the secret, which is shown this once.
func issued(t *starling.IssuedToken, res raftfsm.Result, err error) (*starling.IssuedToken, error) {
	if err != nil {
		return nil, err
	}
	if res.Token != nil {
		t.Token = *res.Token
	}
	return t, nil
}

func (s *Service) newToken(n starling.NewToken) (*starling.IssuedToken, error) {
	switch {
	case n.Name == "" || len(n.Name) > maxTokenNameBytes:
		return nil, starling.Invalidf("name", "must be 1 to %d bytes", maxTokenNameBytes)
	case !n.Role.Valid():
		return nil, starling.Invalidf("role", "%.40q: use viewer, deployer, approver or operator", n.Role)
	case n.TTL < 0 || n.TTL.D() > maxTokenTTL:
		return nil, starling.Invalidf("ttl", "%s is not between 0 and %s", n.TTL, maxTokenTTL)
	}
	id, err := s.replica.NewID("t-")
	if err != nil {
		return nil, err
	}
	text, err := s.replica.Random(secretBytes)
	if err != nil {
		return nil, err
	}
	secret := secretPrefix + text
	t := &starling.IssuedToken{Secret: secret, Token: starling.Token{
		ID: id, Name: n.Name, Role: n.Role, Region: s.replica.Region,
		Hash: starling.DigestOf([]byte(secret)), CreatedAt: s.replica.Now().UTC(),
	}}
	t.FourEyes = true
	if n.Grant != nil {
		g := *n.Grant
		if g.Role != "" || g.Whole() {
			return nil, starling.Invalidf("grant", "must restrict the token's role: specify acts, apps, labels, regions or machine tags, but not a role")
		}
		g.Role = n.Role
		if err := g.Check("grant."); err != nil {
			return nil, err
		}
		if t.Role, t.Grant = starling.ACLNarrowed, &g; !g.OnlyRoutes() {
			t.ExpiresAt = t.CreatedAt.Add(starling.DefaultTokenTTL)
		}
	}
	if n.TTL > 0 {
		t.ExpiresAt = t.CreatedAt.Add(n.TTL.D())
	}
	return t, nil
}

func (s *Service) Tokens() []*starling.Token { return s.replica.View().Tokens() }

func (s *Service) RevokeToken(ctx context.Context, actor, id string) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeTokenRevoke, raftfsm.TokenRevoke{ID: id})
	return err
}

// RevokeTokenCopy implements httpapi.Access.
func (s *Service) RevokeTokenCopy(ctx context.Context, actor, id string) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeTokenRevokeCopy, raftfsm.TokenRevoke{ID: id})
	return err
}
