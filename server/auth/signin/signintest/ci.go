package signintest

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Defaults for the jobs of the mock CI system.
const (
	Audience    = "https://starling.example"
	RunnerToken = "the-runners-token" // for /runner, which answers as ACTIONS_ID_TOKEN_REQUEST_URL does
)

// CI is an issuer whose tokens have the claims of GitHub Actions or GitLab CI.
type CI struct {
	*httptest.Server
	key *rsa.PrivateKey
}

// NewCI starts a mock CI issuer. The caller must close it.
func NewCI() (*CI, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	c := &CI{key: key}
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(c.serve))
	c.Start()
	return c, nil
}

func (c *CI) serve(w http.ResponseWriter, r *http.Request) {
	var answer any = map[string]string{"issuer": c.URL, "jwks_uri": c.URL + "/keys"}
	switch r.URL.Path {
	case "/keys":
		answer = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: c.key.Public(), KeyID: "ci", Algorithm: "RS256", Use: "sig"}}}
	case "/runner":
		token, err := c.GitHub(map[string]any{"aud": r.FormValue("audience")})
		if err != nil || r.Header.Get("Authorization") != "Bearer "+RunnerToken {
			http.Error(w, "no token", http.StatusForbidden)
			return
		}
		answer = map[string]string{"value": token}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client has disconnected
}

// GitHub returns the ID token for a push to main of acme/shop. The given claims override the defaults.
func (c *CI) GitHub(overrides map[string]any) (string, error) {
	return c.token(overrides, map[string]any{
		"sub": "repo:acme/shop:ref:refs/heads/main", "repository": "acme/shop", "repository_owner_id": "4711", "ref": "refs/heads/main", "event_name": "push",
	})
}

// GitLab is like GitHub, with the claims of GitLab CI.
func (c *CI) GitLab(overrides map[string]any) (string, error) {
	return c.token(overrides, map[string]any{
		"sub": "project_path:acme/shop:ref_type:branch:ref:main", "project_path": "acme/shop", "namespace_id": "4711",
		"ref": "main", "ref_path": "refs/heads/main", "pipeline_source": "push",
	})
}

func (c *CI) token(overrides, claims map[string]any) (string, error) {
	now := time.Now().Unix()
	maps.Copy(claims, map[string]any{"iss": c.URL, "aud": Audience, "iat": now, "nbf": now, "exp": now + 300, "jti": rand.Text(), "ref_type": "branch"})
	maps.Copy(claims, overrides)
	return sign(c.key, "ci", claims)
}

func sign(key any, id string, claims map[string]any) (string, error) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		return "", err
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
