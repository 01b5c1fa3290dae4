package access_test

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/signin"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// lifetimes are a credential's default and longest lifetime. Zero means no limit.
type lifetimes struct{ usual, longest time.Duration }

// statedLifetimes returns the table of lifetimes in docs/access.md, by credential.
func statedLifetimes(t *testing.T) map[string]lifetimes {
	t.Helper()
	page, err := os.ReadFile("../../../docs/access.md")
	if err != nil {
		t.Fatal(err)
	}
	units := map[string]time.Duration{"minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour}
	parse := func(cell string) time.Duration {
		if cell == "never expires" || cell == "–" {
			return 0
		}
		number, unit, _ := strings.Cut(strings.TrimSuffix(cell, "s"), " ")
		n, err := strconv.Atoi(number)
		if err != nil || units[unit] == 0 {
			t.Fatalf("%q is not a lifetime", cell)
		}
		return time.Duration(n) * units[unit]
	}
	_, table, _ := strings.Cut(string(page), "| credential | by default | at most |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	stated := map[string]lifetimes{}
	for row := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		stated[cells[0]] = lifetimes{parse(cells[1]), parse(cells[2])}
	}
	return stated
}

func TestManualStatesTheLifetimesOfTokens(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.Elect()
	stated := statedLifetimes(t)
	lifetimeOf := func(token *starling.IssuedToken, err error) time.Duration {
		if err != nil {
			t.Fatal(err)
		}
		if token.ExpiresAt.IsZero() {
			return 0
		}
		return token.ExpiresAt.Sub(token.CreatedAt)
	}
	actual := map[string]lifetimes{
		"the first operator token":                                    {usual: lifetimeOf(b.Server.Access.BootstrapToken(t.Context()))},
		"a join token from `node token create`":                       {starling.DefaultJoinTokenTTL, raftfsm.MaxJoinTokenLife},
		"a token for machines from `cluster token`":                   {starling.DefaultHostTokenTTL, raftfsm.MaxJoinTokenLife},
		"a token for other roles from `cluster token`":                {starling.DefaultHostTokenTTL, starling.MaxHostTokenTTL},
		"a session's secret, which the client renews (`sign_in.ttl`)": {signin.DefaultTTL, signin.MaxTTL},
		"a session (`sign_in.max_age`)":                               {signin.DefaultMaxAge, starling.MaxSessionAge},
	}
	for credential, grant := range map[string]*starling.Grant{
		"an API token with a whole role":  nil,
		"a narrowed API token":            {Acts: []starling.Act{starling.ActDeploy}},
		"a token with only `read-routes`": {Acts: []starling.Act{starling.ActReadRoutes}},
	} {
		create := func(ttl time.Duration) (*starling.IssuedToken, error) {
			return b.Server.Access.CreateToken(t.Context(), "ann", starling.NewToken{Name: "ci", Role: starling.ACLDeployer, Grant: grant, TTL: starling.Duration(ttl)})
		}
		longest := stated[credential].longest
		if _, err := create(longest + time.Second); !starling.IsInvalid(err) {
			t.Errorf("%s can last longer than %s: %v", credential, longest, err)
		}
		actual[credential] = lifetimes{lifetimeOf(create(0)), lifetimeOf(create(longest))}
	}
	for credential, want := range actual {
		if got, ok := stated[credential]; !ok || got != want {
			t.Errorf("%s: docs/access.md has %s and at most %s, want %s and %s", credential, got.usual, got.longest, want.usual, want.longest)
		}
	}
	if len(stated) != len(actual) {
		t.Errorf("docs/access.md has %d lifetimes, and this test %d", len(stated), len(actual))
	}
}
