package signin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	kindGitHub = "github"
	kindGitLab = "gitlab"

	jobPrefix = "ci:" // reserved for the names and groups of CI jobs
)

// jobClaims holds the claims of a CI job's ID token.
type jobClaims struct {
	Issuer  string `json:"iss"`
	Ref     string `json:"ref"`
	RefType string `json:"ref_type"`

	// GitHub Actions.
	Repository string `json:"repository"`
	OwnerID    string `json:"repository_owner_id"`
	Event      string `json:"event_name"`

	// GitLab CI.
	Project     string `json:"project_path"`
	NamespaceID string `json:"namespace_id"`
	RefPath     string `json:"ref_path"`
	Source      string `json:"pipeline_source"`
}

// claimedIssuer returns a token's unverified iss claim. It is used only to select among the configured issuers.
func claimedIssuer(raw string) string {
	_, rest, _ := strings.Cut(raw, ".")
	payload, _, _ := strings.Cut(rest, ".")
	var c jobClaims
	if b, err := base64.RawURLEncoding.DecodeString(payload); err != nil || json.Unmarshal(b, &c) != nil {
		return ""
	}
	return c.Issuer
}

// job returns the session for a job's ID token, from the first CI configuration that accepts it.
func (t *trusted) job(ctx context.Context, raw string) (*pass, error) {
	claimed := claimedIssuer(raw)
	var refusals []error
	for _, ci := range t.CI {
		if ci.Issuer != claimed {
			continue
		}
		p, err := ci.session(ctx, t.issuers[ci.Issuer], raw)
		if !errors.Is(err, starling.ErrForbidden) {
			return p, err
		}
		refusals = append(refusals, err)
	}
	if len(refusals) == 0 {
		return nil, refusedf("no CI with the issuer %.200q is trusted", claimed)
	}
	return nil, errors.Join(refusals...)
}

// session verifies a job's ID token. The session ID is derived from its claims, so replaying the token cannot undo a
// revocation.
func (ci *CI) session(ctx context.Context, i *issuer, raw string) (*pass, error) {
	id, err := i.verify(ctx, raw, ci.Audience)
	if err != nil {
		return nil, err
	}
	var signed json.RawMessage
	var claims jobClaims
	if err := errors.Join(id.Claims(&signed), id.Claims(&claims)); err != nil {
		return nil, refusedf("the ID token is not a %s token: %.200s", ci.Kind, err)
	}
	who, err := ci.person(&claims)
	if err != nil {
		return nil, err
	}
	return &pass{ID: sessionID(string(signed)), Person: who, Began: id.IssuedAt.UTC(), Expires: id.Expiry.Add(maxSkew)}, nil
}

// person returns the identity of a trusted job that runs for a branch. Only listed events are accepted, because others,
// such as pull_request_target, name a branch even when an outsider triggered them.
func (ci *CI) person(c *jobClaims) (who starling.Person, err error) {
	repo, owner, ref, event, events := c.Repository, c.OwnerID, c.Ref, c.Event, []string{"push", "workflow_dispatch", "schedule"}
	if ci.Kind == kindGitLab {
		repo, owner, ref, event, events = c.Project, c.NamespaceID, c.RefPath, c.Source, []string{"push", "web", "schedule", "api"}
	}
	branch, isBranch := strings.CutPrefix(ref, "refs/heads/")
	switch {
	case !matches(ci.Repositories, repo) || strings.Contains(repo, ":"):
		return who, refusedf("ci %s does not trust the repository %.200q", ci.Name, repo)
	case (ci.OwnerID != "" || len(ci.OwnerIDs) > 0) && (owner == "" || owner != ci.OwnerID && !slices.Contains(ci.OwnerIDs, owner)):
		return who, refusedf("ci %s does not trust the owner with the ID %.40q; a GitLab subgroup has its own ID, which owner_ids must list", ci.Name, owner)
	case !isBranch || c.RefType != "branch":
		return who, refusedf("%.200q is not a branch", ref)
	case !slices.Contains(events, event):
		return who, refusedf("a job triggered by %.40q is not a branch job: accepted events are %s", event, strings.Join(events, ", "))
	case !matches(ci.Branches, branch):
		return who, refusedf("ci %s does not trust the branch %.200q", ci.Name, branch)
	}
	system := jobPrefix + ci.Name
	return starling.Person{Name: system + ":" + repo + ":" + branch, Groups: []string{system, system + ":" + repo}}, nil
}

func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		ok, err := path.Match(p, name)
		return ok && err == nil
	})
}
