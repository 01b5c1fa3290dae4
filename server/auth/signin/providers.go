package signin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const googleIssuer = "https://accounts.google.com"

// scopes leaves offline_access out of the default where the provider does not list it: Google rejects the request.
func (c *client) scopes() []string {
	switch {
	case c.Scopes != nil:
		return c.Scopes
	case len(c.known.Scopes) > 0 && !slices.Contains(c.known.Scopes, oidc.ScopeOfflineAccess):
		return []string{"email", "profile"}
	}
	return []string{"email", "profile", oidc.ScopeOfflineAccess}
}

// authOptions returns the parameters that make the provider issue a refresh token. OpenID Connect Core, section 11,
// requires prompt=consent. Entra ID does not, and fails on it in tenants where only administrators may consent.
func (c *client) authOptions() (options []oauth2.AuthCodeOption) {
	offline := slices.Contains(c.scopes(), oidc.ScopeOfflineAccess)
	if !offline && (c.Scopes == nil || c.Issuer == googleIssuer) {
		offline, options = true, append(options, oauth2.AccessTypeOffline)
	}
	prompt := ""
	switch {
	case c.Prompt != nil:
		prompt = *c.Prompt
	case offline && !strings.HasPrefix(c.Issuer, "https://login.microsoftonline."):
		prompt = "consent"
	}
	if prompt != "" {
		options = append(options, oauth2.SetAuthURLParam("prompt", prompt))
	}
	return options
}

// verificationClaims say whether the email claim beside them is verified, in order of precedence. The second is Entra ID's.
var verificationClaims = []string{"email_verified", "xms_edov"}

// verification returns the first verification claim that is present, or nil.
func verification(claims map[string]any) any {
	for _, name := range verificationClaims {
		if value := claims[name]; value != nil {
			return value
		}
	}
	return nil
}

func emailVerified(claims map[string]any) bool {
	v := verification(claims)
	return v == true || v == "true"
}

// addUserInfo completes the ID token's claims from the userinfo endpoint. An address and its verification always
// come from the same source.
func (c *client) addUserInfo(ctx context.Context, t *oauth2.Token, subject string, claims map[string]any) error {
	complete := claims[c.NameClaim] != nil && claims[c.GroupsClaim] != nil && (c.NameClaim != "email" || verification(claims) != nil)
	if complete || c.known.provider.UserInfoEndpoint() == "" {
		return nil
	}
	more := map[string]any{}
	info, err := c.known.provider.UserInfo(c.withHTTPClient(ctx), oauth2.StaticTokenSource(t))
	if err == nil {
		err = info.Claims(&more)
	}
	if err != nil {
		return c.unavailable(err)
	}
	if info.Subject != subject {
		return refusedf("the provider's user info belongs to a different person")
	}
	inToken, _ := claims["email"].(string)
	inInfo, _ := more["email"].(string)
	for _, name := range verificationClaims {
		if inInfo == "" {
			delete(more, name)
		} else if inInfo != inToken {
			delete(claims, name)
		}
	}
	if inInfo == "" {
		delete(more, "email")
	}
	maps.Copy(claims, more)
	return nil
}

// addOverageGroups fetches the groups that Entra ID leaves out of a token, above 200, from Microsoft Graph. The
// access token goes only to the host of the userinfo endpoint, which is Graph, and never to an address in the token.
func (c *client) addOverageGroups(ctx context.Context, t *oauth2.Token, claims map[string]any) error {
	names, _ := claims["_claim_names"].(map[string]any)
	graph, err := url.Parse(c.known.provider.UserInfoEndpoint())
	if claims[c.GroupsClaim] != nil || names[c.GroupsClaim] == nil || err != nil || graph.Host == "" {
		return nil
	}
	graph.Path, graph.RawQuery = "/v1.0/me/getMemberObjects", ""
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, graph.String(), strings.NewReader(`{"securityEnabledOnly":false}`))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	t.SetAuthHeader(req)
	res, err := c.http.Do(req)
	if err != nil {
		return c.unavailable(err)
	}
	defer res.Body.Close()
	switch {
	case res.StatusCode == http.StatusTooManyRequests || res.StatusCode >= http.StatusInternalServerError:
		return c.unavailable(fmt.Errorf("listing groups: %s", res.Status))
	case res.StatusCode != http.StatusOK: // rules that name the person still work
		c.log.Warn("a person has too many groups for an ID token, and Microsoft Graph does not list them: grant the client User.Read", "status", c.secrets.Mask(res.Status), "subject", claims["sub"])
		return nil
	}
	var groups struct{ Value []any }
	if err := json.NewDecoder(res.Body).Decode(&groups); err != nil {
		return c.unavailable(fmt.Errorf("listing groups: %w", err))
	}
	claims[c.GroupsClaim] = groups.Value
	return nil
}
