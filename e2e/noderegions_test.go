package e2e

import (
	"net/http"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestNodeCommandsReachOtherRegions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const machine = "r2-machine-1"
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 2, Servers: 1, Machines: 2})}
	c.near, c.far = c.w.Named("r1-server-1"), c.w.Named("r2-server-1")
	c.edit(c.near, "acl = false", "acl = true")
	c.edit(c.far, "acl = false", "acl = true")
	for _, p := range c.w.Procs {
		c.run(p)
	}
	c.use(c.near)
	c.bootstrap()
	setenv(t, "STARLING_TOKEN", c.token)
	says := func(want string, args ...string) {
		t.Helper()
		c.passes(want, func() (string, string, int) { return cli(t, args...) })
	}
	says("r1-machine-1", "node", "list")
	says(machine, "node", "list", "--all-regions")
	says(machine, "node", "status", machine)
	says("", "audit", "enable", "--addr=http://"+c.far.HTTP)
	refuses(t, "there is no region")(cli(t, "node", "list", "--region", "r3"))

	operateIn := func(region string) string {
		k, err := c.at(c.near, c.token).CreateToken(t.Context(), starling.NewToken{Name: region, Role: starling.ACLOperator, Grant: &starling.Grant{Regions: []string{region}}})
		c.ok(err)
		c.soon(c.far, k.Secret, nil)
		setenv(t, "STARLING_TOKEN", k.Secret)
		return k.ID
	}
	id := operateIn("r1")
	refuses(t, "starling acl check")(cli(t, "node", "drain", machine, "--region", "r2"))
	c.recorded(c.at(c.far, c.token), id, "drain-node", "refused")
	id = operateIn("r2")
	says("draining", "node", "drain", machine, "--wait", "1m")
	says("active", "node", "undrain", machine)
	says("cordoned", "node", "cordon", machine)
	c.recorded(c.at(c.far, c.token), id, machine+"/cordon")
	setenv(t, "STARLING_TOKEN", c.token)

	for path, more := range map[string]string{"nodes?limit=1": "true", "nodes?limit=2": "false", "audit/entries?limit=1": "true"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.far.HTTP+"/v1/"+path, nil)
		c.ok(err)
		req.Header.Set("Authorization", "Bearer "+c.token)
		res, err := http.DefaultClient.Do(req)
		c.ok(err)
		c.ok(res.Body.Close())
		if got := res.Header.Get("X-Starling-More"); got != more {
			t.Errorf("%s: more is %q", path, got)
		}
	}
	refuses(t, "add --region r2")(cli(t, "node", "revoke", machine))
	refuses(t, "add --region r2")(cli(t, "node", "remove", machine, "--force"))
	says("revoked", "node", "revoke", machine, "--region", "r2")
	says("", "node", "remove", machine, "--force", "--region", "r2")
}
