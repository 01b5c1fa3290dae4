package signin

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

func TestMachineIdentityTokens(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	r, cloud := newRig(t), must(signintest.NewCI())
	defer cloud.Close()
	m := MachineIssuer{
		Name: "cloud", Issuer: cloud.URL, Audience: signintest.Audience, NameClaim: "cloud.example.instance",
		Claims: map[string]string{"cloud.example.project": "123456789012345678", "email": "web-*@acme.example"},
	}
	r.verdict(m.Check("machine"), "")
	r.Believe(Trust{Machines: []MachineIssuer{m}})
	for _, c := range append(r.tokenCases(), []tokenCase{
		{claims{"email": "db-1@acme.example"}, "claim email"},
		{claims{"email": []string{"web-1@acme.example"}}, "claim email"},
		{claims{"cloud.example": claims{"project": int64(123456789012345679), "instance": "web-1"}}, "claim cloud.example.project"},
		{claims{"cloud.example": claims{"project": int64(123456789012345678), "instance": "web-2"}}, `for machine "web-2"`},
		{claims{"cloud.example": nil}, "claim cloud.example.project"},
		{claims{"iss": "https://another.example"}, "no machine block"},
	}...) {
		said := claims{"email": "web-1@acme.example", "cloud.example": claims{"project": int64(123456789012345678), "instance": "web-1"}}
		maps.Copy(said, c.but)
		token := must(cloud.GitHub(said))
		_, err := r.Machine(t.Context(), token, "web-1")
		r.verdict(err, c.words)
		r.judges(job(token, nil), "no CI")
	}
	m.Claims = map[string]string{"sub": "*"}
	testenv.WantError(t, m.Check("machine"), nil, "any customer")
}
