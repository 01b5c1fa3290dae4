package signin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MachineIssuer lets machines enrol with the identity tokens of a cloud or another OpenID Connect issuer.
type MachineIssuer struct {
	Name, Issuer, Audience string
	Claims                 map[string]string // patterns of path.Match, by claim; dots lead into nested claims
	NameClaim              string            // holds the machine's name; empty: any name

	Zone        string
	Tags        map[string]string
	RemoveAfter time.Duration
}

// Check validates the configuration. Field names in errors are prefixed with block.
func (m *MachineIssuer) Check(block string) error {
	switch {
	case m.Audience == "":
		return starling.Invalidf(block+".audience", "is missing")
	case !slices.ContainsFunc(slices.Collect(maps.Values(m.Claims)), func(pattern string) bool { return strings.Trim(pattern, "*?/") != "" }):
		return starling.Invalidf(block+".claims", "must name your account or project: otherwise any customer of the issuer could enrol machines")
	}
	for claim, pattern := range m.Claims {
		if _, err := path.Match(pattern, ""); err != nil {
			return starling.Invalidf(block+".claims", "%s: %v", claim, err)
		}
	}
	return errors.Join(starling.CheckName(block, m.Name), checkURL(block+".issuer", m.Issuer), starling.CheckRemoveAfter(block+".remove_after", m.RemoveAfter))
}

// Machine verifies the named machine's identity token, and returns the enrolment settings of the first issuer that accepts it.
func (s *Sessions) Machine(ctx context.Context, raw, name string) (*starling.JoinToken, error) {
	t, claimed := s.trust.Load(), claimedIssuer(raw)
	refusals := []string{fmt.Sprintf("no machine block accepts this identity token from %.200q", claimed)}
	for _, m := range t.Machines {
		if m.Issuer != claimed {
			continue
		}
		switch err := m.accepts(ctx, t.issuers[m.Issuer], raw, name); {
		case err == nil:
			return &starling.JoinToken{ID: "oidc:" + m.Name, Zone: m.Zone, Tags: m.Tags, RemoveAfter: starling.Duration(m.RemoveAfter)}, nil
		case !errors.Is(err, starling.ErrForbidden):
			return nil, err
		default:
			refusals = append(refusals, m.Name+": "+err.Error())
		}
	}
	return nil, fmt.Errorf("%w: %s", starling.ErrForbidden, strings.Join(refusals, "; "))
}

func (m *MachineIssuer) accepts(ctx context.Context, i *issuer, raw, name string) error {
	id, err := i.verify(ctx, raw, m.Audience)
	if err != nil {
		return err
	}
	var claims json.RawMessage
	if err := id.Claims(&claims); err != nil {
		return refusedf("cannot read the claims: %.200s", err)
	}
	for _, claim := range slices.Sorted(maps.Keys(m.Claims)) {
		if value := claimAt(claims, claim); value == "" || !matches([]string{m.Claims[claim]}, value) {
			return fmt.Errorf("claim %s is %.200q: %w", claim, value, starling.ErrForbidden)
		}
	}
	if allowed := claimAt(claims, m.NameClaim); m.NameClaim != "" && !strings.EqualFold(allowed, name) {
		return fmt.Errorf("the token is for machine %.80q, not %s: %w", allowed, name, starling.ErrForbidden)
	}
	return nil
}

// claimAt returns the text of a string, number or boolean claim, or "". Names of claims may contain dots themselves.
func claimAt(claims json.RawMessage, name string) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(claims, &fields) != nil {
		return ""
	}
	if value, ok := fields[name]; ok {
		var text string
		if json.Unmarshal(value, &text) == nil || value[0] == '{' || value[0] == '[' {
			return text
		}
		return string(value)
	}
	for i, r := range name {
		if inner, ok := fields[name[:i]]; ok && r == '.' {
			return claimAt(inner, name[i+1:])
		}
	}
	return ""
}
