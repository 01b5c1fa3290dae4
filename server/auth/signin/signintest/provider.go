// Package signintest runs issuers on loopback, for tests: zitadel/oidc's OpenID provider, and a stand-in for CI systems.
package signintest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// The provider's clients.
const (
	PublicClient = "starling"
	SecretClient = "starling-with-secret"
	ClientSecret = "the client's secret"
)

// Provider is an OpenID provider that accepts any user name. The user ada is ada@example.com, in the group engineers.
type Provider struct {
	*httptest.Server
	Down    atomic.Bool                         // it answers 503
	Before  atomic.Pointer[func(*http.Request)] // sees each request first, and may hold it up
	Rewrite atomic.Pointer[func(string) string] // changes the answers of its token endpoint
	store   *store
}

type store struct {
	*storage.Storage
	claims sync.Map // by user: claims that extend or override the defaults
	locked sync.Map // users
}

type anyUserStore struct{}

func (anyUserStore) ExampleClientID() string                    { return "service" }
func (e anyUserStore) GetUserByUsername(n string) *storage.User { return e.GetUserByID(n) }
func (anyUserStore) GetUserByID(n string) *storage.User         { return &storage.User{ID: n, Username: n} }

// client allows every grant type that Starling uses, and redirects to any loopback port.
type client struct{ op.Client }

func (client) RedirectURIGlobs() []string {
	return []string{"http://127.0.0.1:*/callback"}
}
func (client) PostLogoutRedirectURIGlobs() []string { return nil }
func (client) GrantTypes() []oidc.GrantType {
	return []oidc.GrantType{oidc.GrantTypeCode, oidc.GrantTypeRefreshToken, oidc.GrantTypeDeviceCode}
}

func (s *store) GetClientByClientID(ctx context.Context, id string) (op.Client, error) {
	c, err := s.Storage.GetClientByClientID(ctx, id)
	return client{c}, err
}

func (s *store) describe(info *oidc.UserInfo, user string) {
	*info = oidc.UserInfo{Subject: user, Claims: map[string]any{"email": user + "@example.com", "email_verified": true, "groups": []string{"engineers"}}}
	if more, ok := s.claims.Load(user); ok {
		maps.Copy(info.Claims, more.(map[string]any))
	}
}

func (s *store) SetUserinfoFromRequest(_ context.Context, info *oidc.UserInfo, r op.IDTokenRequest, _ []string) error {
	s.describe(info, r.GetSubject())
	return nil
}

func (s *store) SetUserinfoFromToken(_ context.Context, info *oidc.UserInfo, _, subject, _ string) error {
	s.describe(info, subject)
	return nil
}

func (s *store) TokenRequestByRefreshToken(ctx context.Context, token string) (op.RefreshTokenRequest, error) {
	r, err := s.Storage.TokenRequestByRefreshToken(ctx, token)
	if err != nil {
		return nil, err
	}
	if _, locked := s.locked.Load(r.GetSubject()); locked {
		return nil, errors.New("the account is locked")
	}
	return r, nil
}

// deviceRequest converts a device grant to a request type for which zitadel's example storage can issue a refresh token.
func deviceRequest(r op.TokenRequest) op.TokenRequest {
	if d, ok := r.(*op.DeviceAuthorizationState); ok {
		return &storage.AuthRequest{ApplicationID: d.ClientID, UserID: d.Subject, Scopes: d.Scopes}
	}
	return r
}

func (s *store) CreateAccessAndRefreshTokens(ctx context.Context, r op.TokenRequest, current string) (string, string, time.Time, error) {
	return s.Storage.CreateAccessAndRefreshTokens(ctx, deviceRequest(r), current)
}

// NewProvider starts a provider. The caller must close it.
func NewProvider() (*Provider, error) {
	back := []string{"http://127.0.0.1/callback", "http://127.0.0.1/ui/signed-in"}
	p := &Provider{Server: httptest.NewUnstartedServer(nil), store: &store{Storage: storage.NewStorageWithClients(anyUserStore{}, map[string]*storage.Client{
		PublicClient: storage.NativeClient(PublicClient, back...), SecretClient: storage.WebClient(SecretClient, ClientSecret, back...),
	})}}
	cfg := &op.Config{
		CryptoKey: [32]byte([]byte(rand.Text() + rand.Text())), CodeMethodS256: true, AuthMethodPost: true, GrantTypeRefreshToken: true,
		DeviceAuthorization: op.DeviceAuthorizationConfig{Lifetime: 5 * time.Minute, PollInterval: time.Second, UserFormPath: "/device", UserCode: op.UserCodeBase20},
	}
	provider, err := op.NewProvider(cfg, p.store, op.StaticIssuer("http://"+p.Listener.Addr().String()), op.WithAllowInsecure())
	if err != nil {
		return nil, errors.Join(err, p.Listener.Close())
	}
	var one sync.Mutex // zitadel's example storage is not safe for concurrent use
	p.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := p.Before.Load(); before != nil {
			(*before)(r)
		}
		one.Lock()
		defer one.Unlock()
		switch rewrite := p.Rewrite.Load(); {
		case p.Down.Load():
			http.Error(w, "down", http.StatusServiceUnavailable)
		case r.URL.Path == "/login/username", r.URL.Path == "/device":
			p.form(w, r)
		case r.URL.Path == "/oauth/token" && rewrite != nil:
			answer := httptest.NewRecorder()
			provider.ServeHTTP(answer, r)
			maps.Copy(w.Header(), answer.Header())
			w.WriteHeader(answer.Code)
			fmt.Fprint(w, (*rewrite)(answer.Body.String()))
		default:
			provider.ServeHTTP(w, r)
		}
	})
	p.Start()
	return p, nil
}

// form serves the login form. In the device flow, an empty user name denies the request.
func (p *Provider) form(w http.ResponseWriter, r *http.Request) {
	var err error
	switch user, code, id := r.FormValue("user"), r.FormValue("user_code"), r.FormValue("authRequestID"); {
	case r.Method == http.MethodGet:
		fmt.Fprintf(w, `<html><form method="post" action="%s"><label>User <input name="user"></label></form>`, html.EscapeString(r.URL.String()))
	case code != "" && user == "":
		err = p.store.DenyDeviceAuthorization(r.Context(), code)
	case code != "":
		err = p.store.CompleteDeviceAuthorization(r.Context(), code, user)
	default:
		if err = p.store.CheckUsernamePassword(user, "", id); err == nil {
			http.Redirect(w, r, "/authorize/callback?id="+url.QueryEscape(id), http.StatusFound)
		}
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

// Say overrides some of a user's claims in later responses.
func (p *Provider) Say(user string, claims map[string]any) { p.store.claims.Store(user, claims) }

// Lock refuses a user's refresh tokens from now on.
func (p *Provider) Lock(user string) { p.store.locked.Store(user, true) }

// Visit submits the login form at address as user. It returns the redirect back to the client, if any, without following it.
func (p *Provider) Visit(address, user string) (*url.URL, error) {
	browser := &http.Client{Transport: p.Client().Transport, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Host != p.Listener.Addr().String() {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	form, err := browser.Get(address)
	if err != nil {
		return nil, err
	}
	defer form.Body.Close()
	res, err := browser.PostForm(form.Request.URL.String(), url.Values{"user": {user}})
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusBadRequest {
		text, err := io.ReadAll(res.Body)
		return nil, errors.Join(fmt.Errorf("%s: %s", res.Status, text), err)
	}
	return url.Parse(res.Header.Get("Location"))
}

// Sign signs any claims with the provider's key.
func (p *Provider) Sign(ctx context.Context, claims map[string]any) (string, error) {
	key, err := p.store.SigningKey(ctx)
	if err != nil {
		return "", err
	}
	return sign(key.Key(), key.ID(), claims)
}
