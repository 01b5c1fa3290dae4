package conformance

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

const (
	asBytes  = "Content-Type: application/octet-stream"
	asEvents = "Accept: " + mediaEvents
	ifNew    = "If-None-Match: *"
)

// tour is an operator who tries everything in two regions. Requests say as little as they may.
type tour struct {
	caller
	*inprocess.Cluster
	provider *signintest.Provider
	repo     string
	last     exchange // a deployment of the app shop that has succeeded
}

func TestEveryOperationIsAsDescribed(t *testing.T) {
	testenv.Integration(t)
	provider, err := signintest.NewProvider()
	must(t, err)
	t.Cleanup(provider.Close)
	r := &tour{provider: provider, repo: t.TempDir()}
	prometheus := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[0,"1"]}]}}`)
	}))
	t.Cleanup(prometheus.Close)
	r.Cluster = start(t, devcluster.Size{Regions: 2, Servers: 1, Together: true, Workers: 1, Machines: 1, Enrol: true, AppPorts: true},
		"acl = false", "acl = true", "server {", fmt.Sprintf(`server {
			prometheus "default" { url = %q }
			rate_limits {
				reads   = 0
				changes = 0
			}
			sign_in {
				issuer    = %q
				client_id = %q
			}`, prometheus.URL, provider.URL, signintest.PublicClient))
	r.caller = caller{t: t, addr: r.Procs[0].HTTP}
	r.description = describe(r.caller)

	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { t.Run("three servers", func(t *testing.T) { threeServers(t, r.description) }) })
	for _, part := range []func(){
		r.tokens, r.sessions, r.apps, r.integrations, r.deployments, r.forgeries,
		r.environments, r.streams, r.steering, r.orders, r.artifacts, r.machines, r.regions,
	} {
		part()
	}
	beside.Wait()

	// These events take a fault, and have the schema of one that was seen.
	rare := []string{"get-build-log lost", "read-app-output note"}
	r.each(func(method, path string, op *openapi3.Operation) {
		for status, answer := range op.Responses.Map() {
			for _, what := range append(slices.Collect(maps.Keys(eventsOf(answer.Value.Content[mediaEvents]))), status) {
				key := op.OperationID + " " + what
				if _, ok := r.seen.Load(key); !ok && status != "default" && !slices.Contains(rare, key) {
					t.Errorf("nobody has seen %s: add r.do(%s, \"%s %s\", body) to a part of the tour in httpapi/conformance/tour_test.go", key, status, method, path)
				}
			}
		}
	})
}

// readAll reads all that is below a path, whatever the answers are.
func (r *tour) readAll(below, app, id string) {
	r.t.Helper()
	fill := strings.NewReplacer("{app}", app, "{id}", id, "{digest}", starling.DigestOf(nil).String(), "{region}", "r2", "{name}", "r1-machine-1")
	r.each(func(method, path string, _ *openapi3.Operation) {
		if method == http.MethodGet && strings.HasPrefix(path, below) && path != "/v1/events" {
			r.ask("GET "+fill.Replace(path), "")
		}
	})
}

func (r *tour) tokens() {
	r.each(func(method, path string, op *openapi3.Operation) {
		if op.Security != nil {
			r.do(401, method+" "+strings.NewReplacer("{", "", "}", "").Replace(path), "")
		}
	})
	r.token = r.do(201, "POST /v1/acl/bootstrap", "").field("secret")
	r.do(409, "POST /v1/acl/bootstrap", "")
	r.await("GET /v1/nodes?role=machine&state=alive", "", "r1-machine-1")
	r.await("GET /v1/regions/r2", "", "")
	r.readAll("/", "no.such", "no.such") // for what could be a name, a server waits to hear from other regions
	r.do(200, "PUT /v1/audit", "")

	viewer, made := r.caller, r.do(201, "POST /v1/acl/tokens", `{"name":"ann","role":"viewer"}`)
	viewer.token = made.field("secret")
	viewer.do(403, "GET /v1/acl/tokens", "")
	r.do(204, "DELETE /v1/acl/tokens/"+made.field("id"), "")
	r.do(201, "POST /v1/acl/tokens", `{"name":"ci","role":"deployer","ttl":"1h","grant":{"apps":["shop"]}}`)
	must(r.t, os.WriteFile(filepath.Join(dataDir(r.Procs[0]), starling.ResetFile), []byte(starling.DigestOf([]byte("mine")).String()), 0o600))
	r.do(201, "POST /v1/acl/reset", `{"proof":"mine"}`)
	r.do(204, "DELETE /v1/join-tokens/"+r.do(201, "POST /v1/join-tokens", "").field("id"), "")

	rules := r.do(200, "PUT /v1/acl/rules", `{"rules":[{"name":"staff","groups":["staff"],"role":"viewer"}]}`)
	r.do(304, "GET /v1/acl/rules", "", "If-None-Match: "+rules.header.Get("ETag"))
	r.do(200, "POST /v1/acl/check", `{"act":"read"}`)
}

func (r *tour) sessions() {
	const back = "http://127.0.0.1:4711/callback" // nobody goes there
	begun := r.do(200, "POST /v1/sign-in/browser", `{"redirect_uri":"`+back+`"}`)
	to, err := r.provider.Visit(begun.field("url"), "ann")
	must(r.t, err)
	session := r.do(200, "POST /v1/sessions", fmt.Sprintf(`{"code":%q,"verifier":%q,"redirect_uri":%q}`, to.Query().Get("code"), begun.field("verifier"), back))
	r.do(204, "POST /v1/sessions/end", fmt.Sprintf(`{"secret":%q}`, session.field("renewal")))
	r.do(200, "POST /v1/sessions", fmt.Sprintf(`{"device_code":%q}`, r.do(200, "POST /v1/sign-in/device", "").field("device_code")))
	r.do(204, "POST /v1/acl/sessions/revoke", `{"person":"ann"}`)
}

func (r *tour) apps() {
	for i, line := range []string{"POST /v1/apps", "PUT /v1/apps"} {
		r.do(201, line, fmt.Sprintf(`{"name":"bare-%d"}`, i), ifNew)
		r.do(200, line, fmt.Sprintf(`{"name":"bare-%d"}`, i))
	}
	r.readAll("/v1/apps/", "bare-0", "")
	full := r.do(201, "PUT /v1/apps/full", fmt.Sprintf(`{"labels":{"team":"a"},"source":{"git":%q,"branch":"other"},"build":{"command":["true"]},"deploy":{
		"process":{"web":{"run":["./web"],"ports":{"admin":0},"health":{"exec":["true"]},"restart":{},"limits":{"cpu":0.5}}},
		"env_for":[{"targets":"zone == a","env":{"A":"b"}}],"logs":{},"hooks":{"region":{"pre":["true"]}},"provenance":{"required":true},
		"strategy":{"regions":[["r1"]],"metric":{"up":{"query":"up","min":1}},
			"approval":true,"approvers":{},"freeze":[{"name":"night","from":"22:00","to":"06:00"}]}}}`, r.repo), ifNew)
	tag := full.header.Get("ETag")
	r.do(304, "GET /v1/apps/full?consistent", "", "If-None-Match: W/"+tag)
	r.do(200, "PUT /v1/apps/full/quota", `{"artifacts":5}`)
	full = r.do(200, "GET /v1/apps/full?stale", "", "If-None-Match: "+tag) // the quota is part of it
	r.do(200, "PUT /v1/apps/full", full.body, "If-Match: "+full.header.Get("ETag"))
	r.do(412, "PUT /v1/apps/full", full.body, "If-Match: "+tag)
	r.do(200, "PUT /v1/apps/full/secrets/KEY", "value", asBytes)
	r.do(200, "GET /v1/apps/full/secrets", "")
	r.do(204, "DELETE /v1/apps/full/secrets/KEY", "")
	r.do(413, "PUT /v1/apps/full/secrets/KEY", strings.Repeat("x", starling.MaxSecretBytes+1), asBytes)
	r.do(400, "GET /v1/deployments?limit=many", "")
	r.do(200, "GET /v1/acl/allowed?app=full", "")

	far := r.caller // passes its requests on
	far.addr = r.Named("r2-server-1").HTTP
	far.await("GET /v1/apps/full?stale", "", "")
	r.oneWins("PUT /v1/apps/raced", `{"labels":{}}`, ifNew)
	far.oneWins("PUT /v1/apps/full", full.body, `If-Match: "x", `+r.do(200, "GET /v1/apps/full", "").header.Get("ETag"))
	far.oneWins("PUT /v1/apps/full/secrets/KEY", "value", ifNew)
	r.oneWins("PUT /v1/acl/rules", `{"rules":[{"name":"ann","people":["ann"],"acts":["read"]}]}`, "If-Match: "+r.do(200, "GET /v1/acl/rules", "").header.Get("ETag"))
}

// oneWins sends a change many times at once, on a condition that the first makes false.
func (c caller) oneWins(line, body, condition string) {
	c.t.Helper()
	var all sync.WaitGroup
	statuses := make([]int, 8)
	for i := range statuses {
		all.Go(func() {
			x, err := c.send(line, body, condition)
			if statuses[i] = x.status; err != nil {
				c.t.Error(err)
			}
		})
	}
	all.Wait()
	if slices.Sort(statuses); statuses[0] >= 300 || statuses[1] != 412 {
		c.t.Errorf("%s with %s: %v, want one success and then 412", line, condition, statuses)
	}
}

// shop applies the app that runs, with some fields of a strategy.
func (r *tour) shop(strategy string) {
	r.do(200, "PUT /v1/apps/shop", fmt.Sprintf(`{"source":{"git":%q,"branch":"main"},"build":{"command":["grep","good","version"],"output":"version"},
		"environment":{"family":"shop","name":"staging","order":1},
		"deploy":{"run":["sh","-c","echo serving; exec sleep 1000"],"job":{"report":{"schedule":"0 0 29 2 *","run":["echo","reported"]}},"health":{"exec":["true"],"interval":"100ms","timeout":"30s","healthy_after":"100ms"},
		"strategy":{%s}}}`, r.repo, strategy))
}

func (r *tour) integrations() {
	r.shop("")
	sink := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	r.t.Cleanup(sink.Close)
	const secret = "what the other side has made"
	for _, name := range []string{"kept", "gone"} {
		r.do(201, "POST /v1/sinks", fmt.Sprintf(`{"name":%q,"kind":"webhook","url":%q}`, name, sink.URL))
		r.do(201, "POST /v1/webhooks", fmt.Sprintf(`{"name":%q,"kind":"github","secret":%q}`, name, secret))
		r.do(201, "POST /v1/audit/streams", fmt.Sprintf(`{"name":%q,"kind":"webhook","url":%q}`, name, sink.URL))
	}
	for _, kind := range []string{"sinks", "webhooks", "audit/streams"} {
		r.do(204, "DELETE /v1/"+kind+"/gone", "")
	}
	r.do(200, "POST /v1/sinks/kept/test", "")
	r.do(200, "POST /v1/sinks/kept/rotate", "")
	r.do(200, "POST /v1/webhooks/kept/rotate", "")

	push := fmt.Sprintf(`{"ref":"refs/heads/main","after":%q,"repository":{"clone_url":%q}}`, commit(r.t, r.repo, "good 1"), r.repo)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(push))
	r.do(200, "POST /v1/hooks/kept", push, "X-GitHub-Event: push", fmt.Sprintf("X-Hub-Signature-256: sha256=%x", mac.Sum(nil)))
	r.await("GET /v1/deployments?app=shop", "", `"phase":"succeeded"`)
}

// begin asks for a deployment, waits for a phase of it, and asks again.
func (r *tour) begin(line, body, phase string) exchange {
	r.t.Helper()
	key := "Idempotency-Key: " + starling.DigestOf([]byte(line+body)).Short()
	r.reach(r.do(201, line, body, key).field("id"), phase)
	return r.do(200, line, body, key)
}

func (r *tour) reach(id, phase string) {
	r.t.Helper()
	r.repeat(func(x exchange) bool { return x.field("phase") == phase }, "GET /v1/deployments/"+id, "")
}

func (r *tour) deploy(version, phase string) exchange {
	r.t.Helper()
	return r.begin("POST /v1/deployments", fmt.Sprintf(`{"app":"shop","sha":%q}`, commit(r.t, r.repo, version)), phase)
}

func (r *tour) deployments() {
	failed := r.deploy("bad", "failed").field("id")
	r.readAll("/v1/deployments/", "", failed)
	r.shop(`"metric":{"up":{"query":"up{$machines}","min":1,"window":"1s","delay":"0s"}}`)
	r.last = r.deploy("good 2", "succeeded")
	if r.last.field("verdicts") == "" {
		r.t.Errorf("no verdicts in %s", r.last.body)
	}
	r.begin("POST /v1/builds", fmt.Sprintf(`{"app":"shop","artifact":%q,"stage":true}`, r.last.field("artifact")), "succeeded")
	r.await("GET /v1/apps/shop/endpoints?format=http_sd", "", "targets")
	r.await("GET /v1/ingress?format=traefik", "", "middlewares")
	r.readAll("/", "shop", r.last.field("id"))
	r.do(200, "GET /v1/deployments/"+r.last.field("id")+"/why?machine=r1-machine-1", "")
	r.do(200, "GET /v1/apps/shop/diff?from="+failed+"&to="+r.last.field("id"), "")
	r.do(200, "GET /v1/apps/shop/releases?readiness=true&index=1&wait=1s", "")
	r.do(200, "POST /v1/apps/shop/plan", "")
	r.do(200, "POST /v1/apps/shop/plan", `{"spec":{"deploy":{"targets":"zone == b"}}}`)
	r.do(200, "POST /v1/apps/full/plan", `{"ref":"main"}`)
}

// forgeries shows that the check bites.
func (r *tour) forgeries() {
	for was, is := range map[string]string{
		`"timeline":[{`: `"timeline":[{"more":1,`, `"phase":"succeeded"`: `"phase":"done"`, `"priority":0,`: "", `"keep":3`: `"keep":null`,
	} {
		forged := r.last
		forged.body = strings.Replace(forged.body, was, is, 1)
		for _, edition := range r.editions {
			if r.checkAnswer(r.input(edition, forged), forged) == nil {
				r.t.Errorf("an answer passes with %q for %s", is, was)
			}
		}
	}
}

func (r *tour) environments() {
	production := fmt.Sprintf(`{"source":{"git":%q},"environment":{"family":"shop","name":"production","order":2,"promote_from":"staging"}}`, r.repo)
	r.do(204, "POST /v1/apps/shop-production/check", production)
	r.do(200, "PUT /v1/apps/shop-production", production)
	r.do(200, "POST /v1/apps/shop-production/plan", `{"promote_from":"staging"}`)
	id := r.begin("POST /v1/deployments", `{"app":"shop-production","promote_from":"staging"}`, "succeeded").field("id")
	r.readAll("/v1/deployments/", "", id)
	r.readAll("/v1/apps/", "shop-production", "")
	r.await("GET /v1/commits?deployments="+id, "", "good 2")
	r.await("GET /v1/apps/shop/repository?ref=main", "", "good 2")
}

func (r *tour) watch(query, until string) {
	c := r.caller
	c.until = until
	c.do(200, "GET /v1/events?"+query, "")
}

func (r *tour) streams() {
	r.watch("after=1.0@r2", "event: gap")
	r.watch("leader=true", "event: leader")
	r.do(200, "GET /v1/deployments/"+r.last.field("id")+"/logs?follow=true", "", asEvents)
	r.repeat(func(x exchange) bool { return strings.Contains(x.body, "serving") }, "GET /v1/apps/shop/logs", "", asEvents)
	r.do(200, "GET /v1/apps/shop/written-files", "")
	r.do(200, "POST /v1/apps/shop/clean", "")
	r.do(200, "GET /v1/apps/shop/pending-settings", "")
	run := r.repeat(func(x exchange) bool { return strings.Contains(x.body, `"running"`) }, "POST /v1/apps/shop/jobs/report/runs", "").field("id")
	r.await("GET /v1/apps/shop/jobs/report/runs", "", "succeeded")
	r.await("GET /v1/apps/shop/jobs", "", "succeeded")
	r.await("GET /v1/apps/shop/jobs/report/runs/"+run+"/output", "", "reported")
	r.do(200, "POST /v1/apps/shop/run", `{"command":["sh","-c","cat; echo oh >&2"]}`+"\n\xff", asBytes)
}

func (r *tour) steering() {
	r.shop(`"approval":true,"waves":["1%","2%","100%"],"bake":"10m"`)
	id := r.deploy("good 3", "awaiting_approval").field("id")
	other := r.caller // nobody approves their own
	other.token = r.do(201, "POST /v1/acl/tokens", `{"name":"bob","role":"operator"}`).field("secret")
	act := func(what, body string) { other.do(200, "POST /v1/deployments/"+id+"/"+what, body) }
	r.watch("after=1&progress=true", "event: progress")
	act("approve", "")
	r.reach(id, "rolling_out")
	act("pause", "")
	r.watch("progress=true&deployment="+id, "event: progress")
	r.readAll("/v1/deployments", "", id)
	r.readAll("/v1/status", "", "")
	act("resume", "")
	act("promote", "")
	act("abort", `{"reason":"to see it"}`)
	id = r.deploy("good 4", "awaiting_approval").field("id")
	act("emergency", `{"reason":"to see it"}`)
	act("cancel", "")
	r.shop("")
}

func (r *tour) orders() {
	r.do(200, "GET /v1/apps/shop/rollback", "")
	for _, order := range []string{"rollback", "restart", "stop", "start"} {
		r.begin("POST /v1/apps/shop/"+order, "", "succeeded")
	}
	r.readAll("/v1/apps", "shop", "")
	r.begin("POST /v1/apps/bare-0/delete", "", "succeeded")
}

func (r *tour) artifacts() {
	r.do(200, "GET /v1/artifacts/"+r.last.field("artifact")+"/provenance", "")
	chunk := starling.DigestOf([]byte("abc")).String()
	r.do(200, "POST /v1/artifacts/missing", `{"chunks":["`+chunk+`"]}`)
	r.do(204, "PUT /v1/artifacts/chunks/"+chunk, "abc", asBytes, ifNew)
	r.do(412, "PUT /v1/artifacts/chunks/"+chunk, "abc", asBytes, ifNew)
	r.do(200, "GET /v1/artifacts/chunks/"+chunk, "")
	manifest := fmt.Appendf(nil, `{"version":1,"chunker":"fastcdc-v1.0.0","files":[{"path":"a","kind":"file","mode":420,"size":3}],"chunks":[{"digest":%q,"size":3}]}`, chunk)
	path := " /v1/artifacts/" + r.do(201, "POST /v1/artifacts", `{"manifest":"`+base64.StdEncoding.EncodeToString(manifest)+`"}`).field("digest")
	r.do(200, "GET"+path, "")
	r.do(200, "GET"+path+"/manifest", "")
	r.do(204, "DELETE"+path, "")
}

func (r *tour) machines() {
	r.await("POST /v1/operator/gossip/keyring", `{"step":"install","key":"`+base64.StdEncoding.EncodeToString([]byte("sixteen bytes ok"))+`"}`, "")
	r.await("GET /v1/operator/gossip/keyring", "", "")
	r.do(200, "POST /v1/operator/reseal", "")
	r.do(204, "POST /v1/operator/gossip/rotate-cell", `{"all":true}`)
	r.do(200, "POST /v1/nodes/r1-machine-1/cordon", "")
	r.do(200, "POST /v1/nodes/r1-machine-1/drain", "")
	r.End("r1-machine-1")
	r.do(200, "POST /v1/nodes/r1-machine-1/revoke", "")
	r.readAll("/v1/nodes", "", "")
	r.do(200, "POST /v1/node-removals", `{"selector":"role == web","dry_run":true}`)
	r.do(204, "DELETE /v1/nodes/r1-machine-1?force=true", "")
}

func (r *tour) regions() {
	r.await("POST /v1/apps/bare-1/move", `{"to":"r2"}`, "")
	r.await("GET /v1/apps/bare-1?stale", "", `"home":"r2"`)
	r.End("r2-server-1")
	r.do(200, "POST /v1/regions/r2/takeover", `{"force":true}`)
	r.readAll("/v1/regions", "", "")
	r.await("DELETE /v1/regions/r2", "", "")
	r.do(200, "PUT /v1/operator/snapshot/preview", r.do(200, "GET /v1/operator/snapshot", "").body, asBytes)
	r.do(200, "PUT /v1/operator/snapshot", r.do(200, "GET /v1/operator/snapshot", "").body, asBytes)
}

// threeServers is the part of the tour that changes who is in Raft.
func threeServers(t *testing.T, d *description) {
	for range 3 {
		if shrinkCluster(t, d) {
			return
		}
	}
	t.Error("three clusters have lost the answer to a removal")
}

// shrinkCluster returns false if an election has cut off the answer to a removal, which a cluster cannot repeat.
func shrinkCluster(t *testing.T, d *description) bool {
	w := start(t, devcluster.Size{Regions: 1, Servers: 3}, "server {\n", "server {\nrate_limits {\nreads = 1\nburst = 1\n}\n")
	c := caller{description: d, t: t, addr: w.Procs[0].HTTP}
	c.repeat(func(x exchange) bool { return strings.Count(x.body, `"voter":true`) == 3 }, "GET /v1/operator/raft", "")
	c.repeat(func(x exchange) bool { return x.status == http.StatusTooManyRequests }, "GET /v1/apps", "")
	file, err := os.ReadFile(w.Procs[0].Config)
	must(t, err)
	_, addrs, _ := strings.Cut(string(file), "join = ")
	addrs, _, _ = strings.Cut(addrs, "\n")
	c.await("POST /v1/operator/join", `{"addrs":`+addrs+`}`, "")
	c.await("POST /v1/operator/raft/transfer-leadership", "", "")
	w.End("r1-server-3")
	removed := c.repeat(func(x exchange) bool { return x.status < 300 || x.status == http.StatusNotFound }, "DELETE /v1/operator/raft/r1-server-3", "")
	if removed.status == http.StatusNotFound {
		t.Log("the dead server was removed without an answer")
		return false
	}
	c.await("POST /v1/operator/force-leave", `{"name":"r1-server-3"}`, "")
	var left exchange
	testenv.Until(t, patience, "the other voter is seen alive", func() bool {
		left, err = c.send("POST /v1/operator/leave", "")
		return err != nil || left.status != http.StatusConflict
	})
	if err != nil || left.status >= 300 {
		t.Logf("leave: %d %v %s", left.status, err, left.body)
		return false
	}
	c.check(left)
	c.addr = w.Procs[1].HTTP
	c.await("GET /v1/operator/autopilot/health", "", "")
	return true
}
