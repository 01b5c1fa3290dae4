package signin

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Sessions creates, renews and authenticates sessions. Rejections wrap starling.ErrForbidden, and outages of an issuer
// wrap starling.ErrUnavailable. It is safe for concurrent use.
type Sessions struct {
	cfg      Config
	trust    atomic.Pointer[trusted]
	verified verified
}

type trusted struct {
	Trust
	issuers map[string]*issuer // by URL
	// anonymous contacts the provider for unauthenticated callers. It has its own connection limit, so they cannot delay renewals.
	anonymous *http.Client
	log       *slog.Logger
}

// New returns a Sessions that accepts the sessions of other servers. It creates none until Believe is called.
func New(cfg Config) *Sessions {
	s := &Sessions{cfg: cfg}
	s.Believe(Trust{})
	return s
}

// Believe applies t to all later sign-ins and renewals. Finish must have been called on its Provider and each CI.
func (s *Sessions) Believe(t Trust) {
	issuers, client := map[string]*issuer{}, s.newHTTP(t.Roots)
	add := func(url string) { issuers[url] = &issuer{url: url, http: client, now: s.cfg.Now} }
	if t.Provider != nil {
		add(t.Provider.Issuer)
	}
	for _, c := range t.CI {
		add(c.Issuer)
	}
	for _, m := range t.Machines {
		add(m.Issuer)
	}
	s.trust.Store(&trusted{t, issuers, s.newHTTP(t.Roots), s.cfg.Logger})
}

// Offer returns the issuer at which people sign in, if one is configured.
func (s *Sessions) Offer() starling.SignInOffer {
	if p := s.trust.Load().Provider; p != nil {
		return starling.SignInOffer{Issuer: p.Issuer}
	}
	return starling.SignInOffer{}
}

// Authenticate returns the token of a valid session, which has a Person and no role. It makes no network request.
func (s *Sessions) Authenticate(secret string) (*starling.Token, error) {
	p, err := s.read(starling.SessionSecretPrefix, secret)
	if err != nil {
		return nil, err
	}
	return p.token(), nil
}

// Open begins or renews a session.
func (s *Sessions) Open(ctx context.Context, proof starling.SessionProof) (*starling.Session, error) {
	given := slices.DeleteFunc([]string{proof.Code, proof.DeviceCode, proof.Renewal, proof.IDToken}, func(p string) bool { return p == "" })
	if len(given) != 1 {
		return nil, starling.WithHint("body", "send exactly one of code, device_code, renewal and id_token", "has %d proofs", len(given))
	}
	t := s.trust.Load()
	if proof.IDToken != "" {
		p, err := t.job(ctx, proof.IDToken)
		if err != nil {
			return nil, err
		}
		return s.issue(t, p)
	}
	c, err := t.client(ctx)
	if err != nil {
		return nil, err
	}
	now := s.cfg.Now().UTC()
	p := &pass{ID: sessionID(rand.Text()), Began: now, Expires: now.Add(t.MaxAge)}
	switch {
	case proof.Code != "":
		err = c.redeemCode(ctx, proof, p)
	case proof.DeviceCode != "":
		var pending *starling.Session
		if pending, err = c.redeemDevice(ctx, proof.DeviceCode, p); pending != nil {
			return pending, nil
		}
	default:
		if p, err = s.read(renewalPrefix, proof.Renewal); err == nil {
			err = c.renew(ctx, p)
		}
	}
	if err != nil {
		return nil, err
	}
	return s.issue(t, p)
}

// issue signs a session that lasts until p.Expires at most.
func (s *Sessions) issue(t *trusted, p *pass) (*starling.Session, error) {
	now, name := s.cfg.Now(), p.Person.Name
	left := min(t.TTL, p.Expires.Sub(now), p.Began.Add(t.MaxAge).Sub(now)).Truncate(time.Millisecond)
	switch {
	case len(name) > starling.MaxPersonNameBytes || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }):
		return nil, refusedf("the name %.80q must be printable and at most %d bytes long", name, starling.MaxPersonNameBytes)
	case left <= 0:
		return nil, refusedf("session %s has expired", p.ID)
	case s.cfg.Ended(p.token()):
		return nil, refusedf("session %s was revoked", p.ID)
	}
	s.trimGroups(&p.Person)
	secret, err := s.write(starling.SessionSecretPrefix, &pass{ID: p.ID, Person: p.Person, Began: p.Began, Expires: now.Add(left).UTC()})
	if err != nil {
		return nil, err
	}
	out := &starling.Session{ID: p.ID, Person: p.Person, Secret: secret, ExpiresIn: starling.Duration(left)}
	if p.Refresh != "" {
		p.Person.Groups = nil // each renewal fetches them from the provider
		if out.Renewal, err = s.write(renewalPrefix, p); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// trimGroups drops the groups that nothing uses, if there are too many for a session.
func (s *Sessions) trimGroups(who *starling.Person) {
	if s.cfg.UsedGroups == nil || len(strings.Join(who.Groups, `","`)) <= maxPassBytes/8 {
		return
	}
	used := s.cfg.UsedGroups()
	who.Groups = slices.DeleteFunc(who.Groups, func(g string) bool { return !used[g] })
}

// Close ends a session, given its secret or renewal token. It calls end to record that, and then revokes the refresh
// token, if any, at the provider.
func (s *Sessions) Close(ctx context.Context, shown string, end func(*starling.Token) error) error {
	prefix := starling.SessionSecretPrefix
	if strings.HasPrefix(shown, renewalPrefix) {
		prefix = renewalPrefix
	}
	p, err := s.read(prefix, shown)
	if err != nil {
		return err
	}
	if err := end(p.token()); err != nil || p.Refresh == "" {
		return err
	}
	c, err := s.trust.Load().client(ctx)
	if err == nil {
		err = c.revoke(ctx, p)
	}
	if err != nil {
		s.cfg.Logger.Warn("a session has ended, but its refresh token was not revoked at the provider", "session", p.ID, "error", err)
	}
	return nil
}

func sessionID(unique string) string {
	d := starling.DigestOf([]byte(unique))
	return fmt.Sprintf("%s%x", starling.SessionIDPrefix, d[:10])
}
