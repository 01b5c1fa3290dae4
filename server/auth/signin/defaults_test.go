package signin

import (
	"testing"

	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

func TestAnyOwnerIsAcceptedWithoutOwnerID(t *testing.T) {
	t.Parallel()
	r, ci := withCI(t, kindGitHub)
	c := &CI{Name: kindGitHub, Issuer: ci.URL, Audience: signintest.Audience, Repositories: []string{"acme/*"}, Branches: []string{"main"}}
	r.Believe(Trust{CI: []CI{*must(c, c.Finish(""))}, TTL: DefaultTTL, MaxAge: DefaultMaxAge})
	for _, id := range []string{"4711", "1", ""} {
		r.judges(job(ci.GitHub(claims{"repository_owner_id": id})), "")
	}
}

func TestAnyMachineNameIsAcceptedWithoutNameClaim(t *testing.T) {
	t.Parallel()
	r, cloud := withCI(t, kindGitHub)
	m := MachineIssuer{Name: "cloud", Issuer: cloud.URL, Audience: signintest.Audience, Claims: map[string]string{"email": "web@acme.example"}}
	r.Believe(Trust{Machines: []MachineIssuer{m}})
	for _, name := range []string{"web-1", "db-7"} {
		if _, err := r.Machine(t.Context(), must(cloud.GitHub(claims{"email": "web@acme.example"})), name); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
