package signin

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

// mockProvider behaves as a provider's documentation describes. Its authorization code is the authorization request's query.
type mockProvider struct {
	scopes          []string // in discovery; others are rejected
	inToken, inInfo claims
	graphGroups     []string // nil: Microsoft Graph refuses
	deviceClient    string   // the only client that may use the device flow, with PKCE
}

func (m mockProvider) start(t *testing.T, p Provider) *rig {
	testenv.Integration(t)
	keys, mux := must(signintest.NewCI()), http.NewServeMux()
	srv := httptest.NewServer(mux)
	t.Cleanup(keys.Close)
	t.Cleanup(srv.Close)
	handle := func(path string, answer func(*http.Request) claims) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			body := answer(r)
			w.Header().Set("Content-Type", "application/json")
			if body["error"] != nil {
				w.WriteHeader(http.StatusBadRequest)
			}
			if err := json.NewEncoder(w).Encode(body); err != nil {
				t.Error(err)
			}
		})
	}
	handle("/.well-known/openid-configuration", func(*http.Request) claims {
		return claims{
			"issuer": srv.URL, "jwks_uri": keys.URL + "/keys", "scopes_supported": m.scopes, "authorization_endpoint": srv.URL + "/auth",
			"token_endpoint": srv.URL + "/token", "userinfo_endpoint": srv.URL + "/info", "device_authorization_endpoint": srv.URL + "/device",
		}
	})
	handle("/info", func(*http.Request) claims {
		info := claims{"sub": "1"}
		maps.Copy(info, m.inInfo)
		return info
	})
	handle("POST /v1.0/me/getMemberObjects", func(r *http.Request) claims {
		if m.graphGroups == nil || r.Header.Get("Authorization") != "Bearer access" {
			return claims{"error": "denied"}
		}
		return claims{"value": m.graphGroups}
	})
	handle("/device", func(r *http.Request) claims {
		if r.FormValue("client_id") != m.deviceClient || r.FormValue("code_challenge") == "" {
			return claims{"error": "invalid_request"}
		}
		return claims{"device_code": r.FormValue("code_challenge"), "user_code": "ABCD", "verification_uri": srv.URL, "expires_in": 300}
	})
	handle("/token", func(r *http.Request) claims {
		asked := must(url.ParseQuery(r.FormValue("code")))
		scope := asked.Get("scope")
		offline := asked.Get("prompt") == "consent" && (asked.Get("access_type") == "offline" || scope == "openid email profile offline_access")
		switch {
		case scope == "openid email profile offline_access" && m.scopes != nil && !slices.Contains(m.scopes, "offline_access"):
			return claims{"error": "invalid_scope"}
		case r.Form.Has("device_code") && r.FormValue("device_code") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")),
			r.Form.Has("refresh_token") && r.FormValue("refresh_token") != "of "+r.FormValue("client_id"):
			return claims{"error": "invalid_grant"}
		}
		id := claims{"iss": srv.URL, "aud": r.FormValue("client_id"), "sub": "1", "nonce": asked.Get("nonce")}
		maps.Copy(id, m.inToken)
		out := claims{"access_token": "access", "token_type": "Bearer", "id_token": must(keys.GitHub(id))}
		if offline || !r.Form.Has("code") {
			out["refresh_token"] = "of " + r.FormValue("client_id")
		}
		return out
	})
	r := newRig(t)
	p.Issuer, p.ClientID = srv.URL, "starling"
	r.Believe(Trust{Provider: must(&p, p.Finish("")), TTL: DefaultTTL, MaxAge: DefaultMaxAge})
	return r
}

func (r *rig) mockCode() starling.SessionProof {
	b := must(r.Browser(r.t.Context(), redirect))
	return starling.SessionProof{Code: must(url.Parse(b.URL)).RawQuery, Verifier: b.Verifier, RedirectURI: redirect}
}

func TestProvidersWorkWithDefaults(t *testing.T) {
	t.Parallel()
	const ada = "ada@example.com"
	shop, overage := []string{"shop"}, claims{"groups": "src1"}
	sources := claims{"src1": claims{"endpoint": "https://graph.example/users/1/getMemberObjects"}}
	many := []string{"shop"}
	for i := range 3000 {
		many = append(many, fmt.Sprintf("%036d", i))
	}
	for name, c := range map[string]struct {
		mockProvider
		groups []string
	}{
		"Google":                      {mockProvider{scopes: []string{"openid", "email", "profile"}, inToken: claims{"email": ada, "email_verified": true}}, nil},
		"Okta":                        {mockProvider{inToken: claims{"email": ada, "groups": shop}, inInfo: claims{"email": ada, "email_verified": true}}, shop},
		"Entra ID":                    {mockProvider{inToken: claims{"email": ada, "xms_edov": true, "groups": shop}}, shop},
		"Entra ID with 3,001 groups":  {mockProvider{inToken: claims{"email": ada, "xms_edov": true, "_claim_names": overage, "_claim_sources": sources}, inInfo: claims{"email": ada}, graphGroups: many}, shop},
		"Entra ID without permission": {mockProvider{inToken: claims{"email": ada, "xms_edov": true, "_claim_names": overage, "_claim_sources": sources}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := c.start(t, Provider{})
			r.cfg.UsedGroups = func() map[string]bool { return map[string]bool{"shop": true} }
			s := r.open(renewal(r.open(r.mockCode())))
			if s.Person.Name != ada || !slices.Equal(s.Person.Groups, c.groups) {
				t.Errorf("signed in as %+v", s.Person)
			}
		})
	}
}

func TestUnverifiedAddressesAreRefused(t *testing.T) {
	t.Parallel()
	const ada, eve = "ada@example.com", "eve@example.com"
	for name, m := range map[string]mockProvider{
		"no claim":                        {inToken: claims{"email": ada}, inInfo: claims{"email": ada}},
		"domain not verified":             {inToken: claims{"email": ada, "xms_edov": false}},
		"claims disagree":                 {inToken: claims{"email": ada, "email_verified": false, "xms_edov": true}},
		"verification without an address": {inToken: claims{"email": ada}, inInfo: claims{"email_verified": true}},
		"another address is verified":     {inToken: claims{"email": eve, "email_verified": true}, inInfo: claims{"email": ada}},
	} {
		t.Run(name, func(t *testing.T) {
			r := m.start(t, Provider{})
			r.judges(r.mockCode(), "not verified")
		})
	}
}

func TestDeviceFlowWithItsOwnClientAndPKCE(t *testing.T) {
	t.Parallel()
	m := mockProvider{inToken: claims{"email": "ada@example.com", "email_verified": true}, deviceClient: "terminal"}
	r := m.start(t, Provider{DeviceClientID: "terminal"})
	r.judges(renewal(r.open(starling.SessionProof{DeviceCode: must(r.Device(t.Context())).DeviceCode})), "")
	r.judges(renewal(r.open(r.mockCode())), "")
}

func TestSessionsOutliveTheSignersCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	cert, key, err := r.ca.Issue(pki.Request{Name: "old", Region: "east", Roles: []starling.Role{starling.RoleServer}, TTL: time.Hour}, time.Now())
	creds := must(pki.Load(r.ca.CertPEM(), cert, must(key, err)))
	signer := r.node("east", starling.RoleServer)
	signer.cfg.Credentials = func() *pki.Credentials { return creds }
	secret := must(signer.write(starling.SessionSecretPrefix, &pass{Expires: time.Now().Add(24 * time.Hour)}))
	r.ahead = time.Hour + DefaultTTL
	r.knows(secret, "")
	r.ahead = time.Hour + MaxTTL + time.Minute
	r.knows(secret, "not signed by a server of this cluster")
}
