package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ruled takes a secret for the JSON of a token. A person has the token's grant by a rule.
type ruled struct {
	*backend
	rules     starling.RuleSet
	meanwhile func() // between the judgement of a spec and its commit, once
}

func (r *ruled) Rules() *starling.RuleSet { return &r.rules }

func (r *ruled) Authenticate(secret string) (*starling.Token, error) {
	var t starling.Token
	err := json.Unmarshal([]byte(secret), &t)
	if r.rules.Rules = nil; t.Person != nil && t.Grant != nil {
		r.rules.Rules, t.Grant = []starling.Rule{{Name: "theirs", Groups: t.Person.Groups, Grant: *t.Grant}}, nil
	}
	return &t, err
}

func (r *ruled) ApplyApp(ctx context.Context, actor string, app starling.App, ifRevision *uint64) (*starling.App, error) {
	if f := r.meanwhile; f != nil {
		r.meanwhile = nil
		f()
	}
	return r.backend.ApplyApp(ctx, actor, app, ifRevision)
}

func personWith(grant string) string {
	return `{"person":{"name":"ann","groups":["g"]},"grant":` + grant + `}`
}
func tokenWith(grant string) string        { return `{"role":"narrowed","grant":` + grant + `}` }
func tokenOf(role starling.ACLRole) string { return `{"role":"` + string(role) + `"}` }

// askAs has a request answered in this goroutine; streams end at once.
func askAs(t *testing.T, h http.Handler, caller, method, path, body string) *httptest.ResponseRecorder {
	if strings.HasSuffix(path, "/events") {
		path += "?after=bad"
	}
	req, w := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	req.Header.Set("Authorization", "Bearer "+caller)
	h.ServeHTTP(duplexRecorder{w}, req)
	return w
}

type duplexRecorder struct{ *httptest.ResponseRecorder }

func (duplexRecorder) EnableFullDuplex() error { return nil }

// The routes are those that the API says it has. What each act opens is written down here a second time.
func TestEveryRouteWithEveryRoleAndAct(t *testing.T) {
	t.Parallel()
	const ofRegion = " drain-node cordon-node rotate-cell list-raft-peers transfer-leadership get-server-health force-leave"
	opens := map[string]string{
		"read": "", "change-targets": "", "list-secrets": "list-secrets", "run": "run-beside-app start-job", "emergency": "emergency-deployment",
		"deploy":      "submit submit-build register-artifact missing-chunks put-chunk restart-app stop-app start-app get-repository rollback-app cancel-deployment abort-deployment",
		"change-spec": "create-app put-app apply-app check-app set-secret delete-secret",
		"approve":     "approve-deployment pause-deployment resume-deployment promote-deployment",
		"operate":     "delete-app clean-app set-quota move-app" + ofRegion,
	}
	b := &ruled{backend: newBackend("r1")}
	d := fixture(t, b.backend)
	app := d.Spec
	app.Deploy.Run = []string{"x"} // to run beside no process takes more
	if _, err := b.ApplyApp(t.Context(), "test", app, nil); err != nil {
		t.Fatal(err)
	}
	b.fail = starling.ErrConflict // nothing changes
	h := New(Config{Services: servicesOf(b), ACLEnabled: true})
	var doc struct {
		Paths map[string]map[string]struct{ OperationID, Description string }
	}
	if err := json.Unmarshal(askAs(t, h, "", "GET", "/openapi.json", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("{app}", "hello", "{id}", d.ID, "{digest}", starling.DigestOf(nil).String(), "{", "", "}", "")
	spec, named := toJSON(t, app), `{"app":"hello"}`
	bodies := map[string]string{"create-app": spec, "put-app": spec, "apply-app": spec, "check-app": spec, "submit": named, "submit-build": named, "register-artifact": named}
	roleRE, routes, asked := regexp.MustCompile(`role (\w+)`), 0, 0
	for path, item := range doc.Paths {
		for method, op := range item {
			m, id := roleRE.FindStringSubmatch(op.Description), op.OperationID
			if m == nil {
				continue // open to everybody: TestRoles has them by name
			}
			routes++
			need := starling.ACLRole(m[1])
			in := func(ids string) bool { return slices.Contains(strings.Fields(ids), id) }
			try := func(caller string, want bool) {
				asked++
				if w := askAs(t, h, caller, strings.ToUpper(method), fill.Replace(path), bodies[id]); (w.Code != http.StatusForbidden) != want || w.Code == http.StatusUnauthorized {
					t.Errorf("%s as %s: allowed should be %v: %d %.200s", id, caller, want, w.Code, w.Body)
				}
			}
			try(personWith("null"), in("get-self"))
			for _, role := range []starling.ACLRole{starling.ACLViewer, starling.ACLDeployer, starling.ACLApprover, starling.ACLOperator} {
				try(tokenOf(role), role.Allows(need))
				try(personWith(tokenOf(role)), role.Allows(need) && !in("delete-app clean-app") || role == starling.ACLOperator)
			}
			reads := need == starling.ACLViewer && !in("list-secrets")
			for act, ids := range opens {
				try(personWith(`{"acts":["`+act+`"]}`), reads || in(ids))
				try(tokenWith(`{"role":"operator","acts":["`+act+`"],"apps":["he*"]}`), reads || in(ids) && !in(ofRegion))
			}
			for _, elsewhere := range []string{`"apps":["hell"]`, `"labels":{"team":"x"}`, `"regions":["r2"]`} {
				try(tokenWith(`{"role":"operator",`+elsewhere+`}`), reads || in("missing-chunks put-chunk"))
			}
		}
	}
	if t.Logf("%d routes, %d requests", routes, asked); routes < 90 {
		t.Error("routes are missing")
	}
}

func TestDeployingWithoutMetricsNeedsApprove(t *testing.T) {
	t.Parallel()
	b := &ruled{backend: newBackend("r1")}
	fixture(t, b.backend)
	h := New(Config{Services: servicesOf(b), ACLEnabled: true})
	for caller, want := range map[string]int{
		tokenOf(starling.ACLDeployer):               http.StatusForbidden,
		tokenOf(starling.ACLOperator):               http.StatusCreated,
		personWith(`{"acts":["approve"]}`):          http.StatusForbidden,
		personWith(`{"acts":["deploy","approve"]}`): http.StatusCreated,
	} {
		if w := askAs(t, h, caller, "POST", "/v1/deployments", `{"app":"hello","sha":"`+sha+`","ignore_metrics":"outage"}`); w.Code != want {
			t.Errorf("%s: %d %.200s, want %d", caller, w.Code, w.Body, want)
		}
	}
}

func TestNoRightLeadsToAnother(t *testing.T) {
	t.Parallel()
	const (
		spec  = `{"labels":{"team":"a"},"source":{"git":"g"},"build":{"command":["x"]},"deploy":{"keep":3,"targets":"region == r1","strategy":{"approval":true}}}`
		path  = "/v1/apps/shop"
		order = `{"app":"shop","sha":"` + sha + `"}`
	)
	but := func(old, now string) string { return strings.Replace(spec, old, now, 1) }
	operator, deployer := tokenOf(starling.ACLOperator), tokenOf(starling.ACLDeployer)
	team := personWith(`{"role":"deployer","labels":{"team":"a"},"regions":["r1"]}`)
	writer, placer := personWith(`{"acts":["change-spec"]}`), personWith(`{"acts":["change-targets"]}`)
	b := &ruled{backend: newBackend("r1")}
	fixture(t, b.backend)
	h := New(Config{Services: servicesOf(b), ACLEnabled: true})
	try := func(caller, method, path, body, refusal string) {
		t.Helper()
		w := askAs(t, h, caller, method, path, body)
		if refusal == "" && w.Code >= 300 || refusal != "" && (w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), refusal)) {
			t.Errorf("%d %.300s, want %q", w.Code, w.Body, refusal)
		}
	}
	try(team, "PUT", path, but(`"a"`, `"b"`), "needs change-spec")
	try(team, "PUT", path, spec, "")
	try(team, "PUT", "/v1/apps/hello", spec, "on app hello")
	try(team, "PUT", path, but(`"a"`, `"a","env":"dev"`), "labels")
	try(team, "PUT", path, but("== r1", "in (r1, r2)"), "in r1, r2")
	try(team, "PUT", path, but("== r1", "!= r2"), "in every region")
	try(team, "PUT", path, but("true", "false"), "how it is approved")
	for _, root := range []string{`"run":["x"],"user":"root"`, `"systemd_unit":"ssh.service"`, `"hooks":{"pre":["x"]}`, `"health":{"exec":["x"]}`} {
		try(team, "PUT", path, but(`"keep":3`, root), "which user")
		try(team, "PUT", "/v1/apps/another", but(`"keep":3`, root), "which user")
		try(deployer, "PUT", path, but(`"keep":3`, root), "")
		try(team, "PUT", path, but(`"keep":3`, `"keep":4,`+root), "")
		try(team, "PUT", path, spec, "")
	}
	try(team, "POST", path+"/delete", "", "needs operate")
	try(team, "POST", path+"/run", "", "needs emergency")
	try(personWith(`{"acts":["run"]}`), "POST", "/v1/apps/hello/run", "", "which user")
	try(team, "POST", path+"/rollback", "", "needs approve")
	try(team, "POST", "/v1/deployments", `{"app":"shop","APP":"hello","sha":"`+sha+`"}`, "on app hello")
	try(team, "POST", "/v1/deployments", order, "")
	try(tokenWith(`{"role":"operator","regions":["r1"]}`), "POST", path+"/move", `{"to":"r2"}`, "in r1, r2")
	try(writer, "PUT", path, but(`"g"`, `"mine"`), "needs deploy")
	try(writer, "PUT", path, but("r1", "r2"), "needs change-targets")
	try(placer, "PUT", path, but("3", "4"), "needs change-spec")

	// What is under way elsewhere counts, whatever the spec says by now.
	try(placer, "PUT", path, but("r1", "r2"), "")
	try(deployer, "POST", "/v1/deployments", order, "")
	try(placer, "PUT", path, spec, "")
	try(team, "POST", "/v1/deployments", order, "in r1, r2")

	// A deployer's token does what it did, until the app names approvers: be that while its request is under way.
	try(deployer, "PUT", path, but("true", "false"), "")
	if events, _ := b.EventsAfter(0, 0, 100); events[len(events)-1].Detail != "from one approval to no approval" {
		t.Errorf("unnoticed: %+v", events)
	}
	b.meanwhile = func() { try(operator, "PUT", path, but("true", `true,"approvers":{"count":2}`), "") }
	try(deployer, "PUT", path, but("true", "false"), "how it is approved")
	try(deployer, "POST", path+"/run", "", "needs emergency")
	try(deployer, "POST", path+"/delete", "", "needs operate")
}

func TestRoutesMustDeclareAPermission(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]route{
		"open declares no permission":                   {id: "open"},
		"closed declares no permission":                 {id: "closed", role: starling.ACLOperator},
		"roleless must either be public or have a role": {id: "roleless", demand: needsRole()},
		"both must either be public or have a role":     {id: "both", role: starling.ACLViewer, demand: public()},
	} {
		t.Run(r.id, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); got != "route "+want {
					t.Errorf("register panicked with %q, want %q", got, "route "+want)
				}
			}()
			register(&api{}, r, func(context.Context, *none) (*none, error) { return nothing(nil) })
		})
	}
}
