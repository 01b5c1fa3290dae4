package signin

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

const redirect = "http://127.0.0.1:7479/callback" // nobody goes there

type claims = map[string]any

// must is for what fails only if the test's own set-up is broken.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// rig is a server's Sessions, with a clock that a test can move.
type rig struct {
	*Sessions
	t        testing.TB
	ca       *pki.CA
	ahead    time.Duration
	ended    map[string]bool
	provider *signintest.Provider
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, ca: must(pki.NewCA("prod", time.Now())), ended: map[string]bool{}}
	r.Sessions = r.node("east", starling.RoleServer)
	return r
}

func (r *rig) node(region string, role starling.Role) *Sessions {
	cert, key, err := r.ca.Issue(pki.Request{Name: "n1", Region: region, Roles: []starling.Role{role}}, time.Now())
	creds := must(pki.Load(r.ca.CertPEM(), cert, must(key, err)))
	return New(Config{
		Credentials: func() *pki.Credentials { return creds }, Ended: func(t *starling.Token) bool { return r.ended[t.ID] },
		Now: func() time.Time { return time.Now().Add(r.ahead) }, Logger: slog.New(slog.NewTextHandler(r.t.Output(), nil)),
	})
}

func withProvider(t *testing.T) *rig {
	testenv.Integration(t)
	r := newRig(t)
	r.provider = must(signintest.NewProvider())
	t.Cleanup(r.provider.Close)
	t.Parallel()
	r.as(signintest.PublicClient, "")
	return r
}

func (r *rig) as(client, secret string) {
	p := &Provider{Issuer: r.provider.URL, ClientID: client, ClientSecret: secret}
	r.Believe(Trust{Provider: must(p, p.Finish("")), TTL: DefaultTTL, MaxAge: 50 * time.Minute})
}

// code is what a user's browser brings back.
func (r *rig) code(user string) starling.SessionProof {
	b := must(r.Browser(r.t.Context(), redirect))
	back := must(r.provider.Visit(b.URL, user))
	if back.Query().Get("state") != b.State || strings.Contains(b.URL+back.String(), b.Verifier) {
		r.t.Fatalf("from %s back to %s", b.URL, back)
	}
	return starling.SessionProof{Code: back.Query().Get("code"), Verifier: b.Verifier, RedirectURI: redirect}
}

func (r *rig) open(proof starling.SessionProof) *starling.Session {
	r.t.Helper()
	s, err := r.Open(r.t.Context(), proof)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// judges expects a refusal with some words; without words, a session.
func (r *rig) judges(proof starling.SessionProof, words string) {
	r.t.Helper()
	_, err := r.Open(r.t.Context(), proof)
	r.verdict(err, words)
}

// knows is judges for a secret.
func (r *rig) knows(secret, words string) {
	r.t.Helper()
	_, err := r.Authenticate(secret)
	r.verdict(err, words)
}

func (r *rig) verdict(err error, words string) {
	r.t.Helper()
	if words == "" && err != nil || words != "" && (!errors.Is(err, starling.ErrForbidden) || !strings.Contains(err.Error(), words)) {
		r.t.Errorf("%v, want %q", err, words)
	}
}

func renewal(s *starling.Session) starling.SessionProof {
	return starling.SessionProof{Renewal: s.Renewal}
}

type tokenCase struct {
	but   claims
	words string
}

// tokenCases hold for every ID token. They stop the rig's clock.
func (r *rig) tokenCases() []tokenCase {
	now := time.Now()
	for _, i := range r.trust.Load().issuers {
		i.now = func() time.Time { return now }
	}
	r.cfg.Now = func() time.Time { return now }
	at := now.Unix()
	return []tokenCase{
		{claims{"iat": at, "nbf": at}, ""},
		{claims{"iat": at + 55, "nbf": at + 55}, ""},
		{claims{"iat": at - 355, "nbf": at - 355, "exp": at - 55}, ""},
		{claims{"iat": at + 65}, "not valid yet"},
		{claims{"nbf": at + 65}, "not valid yet"},
		{claims{"exp": at - 65}, "expired"},
		{claims{"exp": 0}, "expired"},
		{claims{"aud": "another-service"}, "audience"},
		{claims{"sub": ""}, "no subject"},
	}
}
