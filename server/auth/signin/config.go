package signin

import (
	"cmp"
	"crypto/x509"
	"log/slog"
	"net"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// Bounds and defaults.
const (
	DefaultTTL    = 15 * time.Minute
	MaxTTL        = time.Hour
	DefaultMaxAge = 12 * time.Hour

	maxSkew         = time.Minute // between an issuer's clock and a server's
	issuerTimeout   = 10 * time.Second
	rediscoverEvery = time.Hour // how long a key stays trusted after its issuer has withdrawn it
	maxIssuerConns  = 16
	maxAnswerBytes  = 1 << 20 // size of an issuer's response
	maxPassBytes    = 32 << 10
	maxVerified     = 4096
	verifiedFor     = 10 * time.Second // how long a cached verification can outlast the retirement of the signer's CA
)

// Config holds the dependencies of Sessions.
type Config struct {
	Credentials func() *pki.Credentials    // returns this server's current credentials
	Ended       func(*starling.Token) bool // whether a session was signed out or revoked
	Now         func() time.Time
	Logger      *slog.Logger

	ClientCert outbound.ClientCert
	// UsedGroups returns the groups that rules and approvers name. It is asked when a person has too many for a session. May be nil.
	UsedGroups func() map[string]bool
}

// Trust configures the issuers that a server trusts, and the lifetimes of sessions.
type Trust struct {
	Provider *Provider // nil: people cannot sign in
	CI       []CI
	Roots    *x509.CertPool // CAs of the issuers' TLS certificates; nil: the system's
	TTL      time.Duration  // of a session's secret
	MaxAge   time.Duration  // of a session

	Machines []MachineIssuer
}

// Provider is the company's identity provider.
type Provider struct {
	Issuer                 string
	ClientID, ClientSecret string   // no secret: a public client
	Scopes                 []string // beside openid; nil: see client.scopes
	NameClaim, GroupsClaim string

	DeviceClientID, DeviceClientSecret string  // for the device flow; no ID: the client above
	Prompt                             *string // of the authorization request; nil: see client.authOptions
}

// Finish sets defaults and validates the configuration. Field names in errors are prefixed with block.
func (p *Provider) Finish(block string) error {
	p.NameClaim, p.GroupsClaim = cmp.Or(p.NameClaim, "email"), cmp.Or(p.GroupsClaim, "groups")
	if p.ClientID == "" {
		return starling.WithHint(block+".client_id", "register Starling with the provider to get a client ID", "is missing")
	}
	return checkURL(block+".issuer", p.Issuer)
}

// CI configures which jobs of one CI system are trusted.
type CI struct {
	Name                   string
	Kind                   string // github or gitlab; empty: Name
	Issuer, Audience       string
	OwnerID                string   // without this and OwnerIDs, only the repository's name is checked
	OwnerIDs               []string // further ones: each GitLab subgroup has its own ID
	Repositories, Branches []string // patterns of path.Match
}

// Finish sets defaults and validates the configuration. Field names in errors are prefixed with block.
func (c *CI) Finish(block string) error {
	if err := starling.CheckName(block, c.Name); err != nil {
		return err
	}
	switch c.Kind = cmp.Or(c.Kind, c.Name); c.Kind {
	case kindGitHub:
		c.Issuer = cmp.Or(c.Issuer, "https://token.actions.githubusercontent.com")
	case kindGitLab:
		c.Issuer = cmp.Or(c.Issuer, "https://gitlab.com")
	default:
		return starling.Invalidf(block+".kind", "%q: use github or gitlab", c.Kind)
	}
	if c.Audience == "" {
		return starling.WithHint(block+".audience", "use a value that no other service uses, such as this cluster's address", "is empty")
	}
	for _, r := range c.Repositories {
		if owner, _, ok := strings.Cut(r, "/"); !ok || strings.ContainsAny(owner, `*?[\`) {
			return starling.WithHint(block+".repositories", "specify the owner, as in acme/*: anyone can create a repository", "%q does not specify an owner", r)
		}
	}
	return cmp.Or(checkPatterns(block+".repositories", c.Repositories), checkPatterns(block+".branches", c.Branches), checkURL(block+".issuer", c.Issuer))
}

func checkPatterns(field string, patterns []string) error {
	if len(patterns) == 0 {
		return starling.Invalidf(field, "is empty: specify at least one")
	}
	for _, p := range patterns {
		if _, err := path.Match(p, ""); err != nil {
			return starling.Invalidf(field, "%q: want a name, in which * matches anything except a slash", p)
		}
	}
	return nil
}

// checkURL requires an HTTPS URL, or HTTP on loopback, so that traffic cannot be read or modified in transit.
func checkURL(field, text string) error {
	u, err := url.Parse(text)
	if err == nil && u.Host != "" && u.User == nil &&
		(u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())) {
		return nil
	}
	return starling.WithHint(field, "use https://; plain HTTP is for loopback only", "%.200q is not a secure URL", starling.MaskURLs(text))
}
