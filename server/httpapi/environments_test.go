package httpapi

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRightsOfEnvironments(t *testing.T) {
	t.Parallel()
	const (
		path = "/v1/apps/shop-production"
		spec = `{"environment":{"family":"shop","name":"production","order":2,"promote_from":"staging"}}`
	)
	lifted := strings.Replace(spec, `"staging"`, `""`, 1)
	team, testers := personWith(`{"role":"deployer","apps":["shop-*"]}`), personWith(`{"role":"deployer","apps":["shop-staging","mine"]}`)
	h := New(Config{Services: servicesOf(&ruled{backend: newBackend("r1")}), ACLEnabled: true})
	for _, c := range []struct {
		caller, method, path, body string
		status                     int
		words                      string
	}{
		{testers, "POST", path + "/check", spec, 403, "on app shop-production"},
		{testers, "PUT", "/v1/apps/mine", spec, 400, "must be named shop-production or shop"},
		{team, "POST", path + "/check", spec, 204, ""},
		{team, "GET", path, "", 404, ""},
		{team, "PUT", path, spec, 200, ""},
		{testers, "GET", "/v1/apps/shop/environments", "", 200, `"app":"shop-production"`},
		{testers, "POST", "/v1/deployments", `{"app":"shop-production","promote_from":"staging"}`, 403, "on app shop-production"},
		{team, "POST", "/v1/deployments", `{"app":"shop-production","promote_from":"staging","ref":"main"}`, 400, "does not build"},
		{team, "POST", path + "/check", lifted, 403, "is promoted from"},
		{team, "PUT", path, lifted, 403, "is promoted from"},
		{team, "PUT", path, `{"name":"shop-production"}`, 403, "is promoted from"},
		{tokenOf(starling.ACLOperator), "PUT", path, lifted, 200, ""},
	} {
		if w := askAs(t, h, c.caller, c.method, c.path, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.words) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
