package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// described is what a test reads of the API's own description.
type described struct {
	Paths map[string]map[string]struct {
		OperationID string `json:"operationId"`
		Parameters  []struct {
			Name, In string
			Schema   struct{ Type string }
		}
		RequestBody *struct {
			Content map[string]struct {
				Schema struct {
					Ref string `json:"$ref"`
				}
			}
		} `json:"requestBody"`
	}
	Components struct {
		Schemas map[string]struct {
			Properties map[string]struct {
				Type any // a name or several
			}
		}
	}
}

func describe(t *testing.T, srv *httptest.Server) described {
	t.Helper()
	_, body := request(t, srv, "GET", "/openapi.json", "")
	var d described
	if err := json.Unmarshal([]byte(body), &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// fillPath names nothing that exists, but what is well-formed.
func fillPath(pattern string) string {
	digest := starling.DigestOf([]byte("x")).String()
	path := strings.NewReplacer("{app}", "hello", "{id}", "d-none", "{digest}", digest).Replace(pattern)
	for strings.Contains(path, "{") {
		i, j := strings.Index(path, "{"), strings.Index(path, "}")
		path = path[:i] + "none" + path[j+1:]
	}
	return path
}

// Whatever is wrong with a request, on whichever route, the answer says where and what to do.
func TestEveryRouteNamesWhatIsWrong(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b), Metrics: http.NotFoundHandler()})
	doc := describe(t, srv)
	bodies, params := 0, 0
	ask := func(what, method, path, body string) Problem {
		t.Helper()
		res, answer := request(t, srv, method, path, body)
		p := problemIn(t, res, answer)
		if p.Status != http.StatusBadRequest || p.Kind != "invalid" || p.Hint == "" {
			t.Errorf("%s %s, %s: %s", method, path, what, answer)
		}
		return p
	}
	for _, pattern := range slices.Sorted(maps.Keys(doc.Paths)) {
		for method, op := range doc.Paths[pattern] {
			method, path := strings.ToUpper(method), fillPath(pattern)
			for _, param := range op.Parameters {
				if param.In == "query" && (param.Schema.Type == "integer" || param.Schema.Type == "boolean") {
					params++
					if p := ask(param.Name, method, path+"?"+param.Name+"=many", ""); p.Field != param.Name || p.In != "query" || p.Pointer != "" {
						t.Errorf("%s %s: %s is not named in %+v", method, pattern, param.Name, p)
					}
				}
			}
			if op.RequestBody == nil || op.RequestBody.Content["application/json"].Schema.Ref == "" {
				continue
			}
			bodies++
			schema := doc.Components.Schemas[strings.TrimPrefix(op.RequestBody.Content["application/json"].Schema.Ref, "#/components/schemas/")]
			for body, pointer := range map[string]string{
				`{"x`: "#", `name=x`: "#", `{} {}`: "#", `[]`: "#", `7`: "#", `{"no~such/field":1}`: "#/no~0such~1field",
			} {
				if p := ask(body, method, path, body); p.Pointer != pointer || p.In != "body" {
					t.Errorf("%s %s with %s: %+v", method, pattern, body, p)
				}
			}
			for name, property := range schema.Properties {
				if name == "$schema" {
					continue
				}
				wrong := `{"an":"object"}`
				if kind := fmt.Sprint(property.Type); kind == "object" || kind == "<nil>" { // nil: a reference, to one
					wrong = `7`
				}
				body := fmt.Sprintf(`{%q:%s}`, name, wrong)
				if p := ask(body, method, path, body); !strings.HasPrefix(p.Pointer, "#/"+name) || p.Field == "body" {
					t.Errorf("%s %s with %s: %+v", method, pattern, body, p)
				}
			}
		}
	}
	if bodies < 10 || params < 10 {
		t.Errorf("%d bodies and %d parameters were tried", bodies, params)
	}
}

// A route that does not exist, and a method that a path lacks, are problems with a hint too;
// so is what does not exist.
func TestEveryRouteHasHints(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	for pattern, ops := range describe(t, srv).Paths {
		path := fillPath(pattern)
		res, body := request(t, srv, "PATCH", path, "")
		if p := problemIn(t, res, body); p.Status != http.StatusMethodNotAllowed || p.Hint == "" || res.Header.Get("Allow") == "" {
			t.Errorf("PATCH %s: %s", path, body)
		}
		res, body = request(t, srv, "GET", path+"/no/such/thing", "")
		if p := problemIn(t, res, body); p.Status != http.StatusNotFound || p.Hint == "" {
			t.Errorf("GET %s/no/such/thing: %s", path, body)
		}
		for method := range ops {
			if pattern == "/v1/events" || pattern == "/v1/operator/snapshot" {
				continue // streams
			}
			res, body := request(t, srv, strings.ToUpper(method), path, "")
			if res.StatusCode >= 400 && problemIn(t, res, body).Hint == "" {
				t.Errorf("%s %s: no hint in %s", method, path, body)
			}
		}
	}
}

func TestWhatIsWrongInASpec(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	tests := []struct{ body, pointer, detail, hint string }{
		{`{"name":"x","deploy":{"strategy":{"wavs":["100%"]}}}`, "#/deploy/strategy/wavs", "is not a known field", "did you mean waves?"},
		{`{"name":"x","deploy":{"strategy":{"waves":["1%",2]}}}`, "#/deploy/strategy/waves/1", "unexpected number: want a string", "percentages"},
		{`{"name":"x","deploy":{"strategy":{"waves":["50%","10%"]}}}`, "#/deploy/strategy/waves", "waves must increase", "percentages that increase"},
		{`{"name":"x","deploy":{"health":{"interval":"soon","tcp":"x"}}}`, "#/deploy/health/interval", "soon", "a duration"},
		{`{"name":"x","deploy":{"keep":1.5}}`, "#/deploy/keep", "want a whole number", "1 to 20"},
		{`{"name":"x","build":{"command":"make"}}`, "#/build/command", "want a list", "a program and its arguments"},
		{`{"name":"x","build":{"env":{"A":1},"command":["x"]}}`, "#/build/env/A", "want a string", "names and values"},
		{`{"name":"x","sauce":{}}`, "#/sauce", "is not a known field", "did you mean source?"},
	}
	for _, tc := range tests {
		res, body := request(t, srv, "POST", "/v1/apps", tc.body)
		p := problemIn(t, res, body)
		if p.Pointer != tc.pointer || !strings.Contains(p.Detail, tc.detail) || !strings.Contains(p.Hint, tc.hint) {
			t.Errorf("%s:\ngot %s", tc.body, body)
		}
	}
	long := fmt.Sprintf(`{%q:1}`, strings.Repeat("x", 100_000))
	if res, body := request(t, srv, "POST", "/v1/apps", long); len(body) > 2000 || problemIn(t, res, body).In != "body" {
		t.Errorf("a long name: %d bytes of answer", len(body))
	}
}

func TestProblems(t *testing.T) {
	b := newBackend("r1")
	d := fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	app := toJSON(t, map[string]any{"name": "new"})
	zero := starling.DigestOf(nil).String()
	half, foreign := saved(t, b)[:80], saved(t, newBackend("r9"))
	tests := []struct {
		name, method, path, body string
		header                   []string
		status                   int
		kind, field, text        string
	}{
		{name: "unknown path", method: "GET", path: "/v1/nothing", status: 404, kind: "not_found", text: "not an API endpoint"},
		{name: "unknown path below artifacts", method: "GET", path: "/v1/artifacts/x/y", status: 404, kind: "not_found"},
		{name: "wrong method", method: "PATCH", path: "/v1/apps", status: 405, kind: "method", text: "PATCH"},
		{name: "unknown app", method: "GET", path: "/v1/apps/none", status: 404, kind: "not_found", text: "none"},
		{name: "no name at all", method: "GET", path: "/v1/apps/A%20B", status: 404, kind: "not_found"},
		{name: "releases of an unknown app", method: "GET", path: "/v1/apps/none/releases", status: 404, kind: "not_found"},
		{name: "unknown deployment", method: "GET", path: "/v1/deployments/none", status: 404, kind: "not_found"},
		{name: "log of an unknown deployment", method: "GET", path: "/v1/deployments/none/logs", status: 404, kind: "not_found"},
		{name: "unknown artifact", method: "GET", path: "/v1/artifacts/" + zero, status: 404, kind: "not_found"},
		{name: "unknown manifest", method: "GET", path: "/v1/artifacts/" + zero + "/manifest", status: 404, kind: "not_found"},
		{name: "unknown chunk", method: "GET", path: "/v1/artifacts/chunks/" + zero, status: 404, kind: "not_found"},
		{name: "malformed digest", method: "GET", path: "/v1/artifacts/sha256:12", status: 400, kind: "invalid", field: "digest"},
		{name: "no metrics", method: "GET", path: "/v1/metrics", status: 404, kind: "not_found"},

		{name: "no JSON", method: "POST", path: "/v1/deployments", body: "{", status: 400, kind: "invalid", field: "body"},
		{name: "not JSON", method: "POST", path: "/v1/deployments", body: "app=hello", status: 400, kind: "invalid", field: "body", text: "byte 1"},
		{name: "more than one value", method: "POST", path: "/v1/deployments", body: "{} {}", status: 400, kind: "invalid", field: "body", text: "after the JSON value"},
		{name: "unknown field", method: "POST", path: "/v1/deployments", body: `{"app":"hello","shaa":"x"}`, status: 400, kind: "invalid", field: "shaa", text: "not a known field"},
		{name: "field of another type", method: "POST", path: "/v1/deployments", body: `{"app":7}`, status: 400, kind: "invalid", field: "app", text: "number"},
		{name: "empty submission", method: "POST", path: "/v1/deployments", status: 400, kind: "invalid", field: "app"},
		{name: "no commit", method: "POST", path: "/v1/deployments", body: `{"app":"hello"}`, status: 400, kind: "invalid", field: "sha"},
		{name: "short commit", method: "POST", path: "/v1/deployments", body: `{"app":"hello","sha":"abc"}`, status: 400, kind: "invalid", field: "sha", text: "full commit SHA"},
		{name: "commit and artifact", method: "POST", path: "/v1/deployments", body: `{"app":"hello","sha":"` + sha + `","artifact":"` + zero + `"}`, status: 400, kind: "invalid", field: "artifact"},
		{name: "bad artifact", method: "POST", path: "/v1/deployments", body: `{"app":"hello","artifact":"md5:1"}`, status: 400, kind: "invalid", field: "artifact", text: "sha256:"},
		{name: "priority", method: "POST", path: "/v1/deployments", body: `{"app":"hello","sha":"` + sha + `","priority":101}`, status: 400, kind: "invalid", field: "priority"},
		{name: "long key", method: "POST", path: "/v1/deployments", body: `{"app":"hello","sha":"` + sha + `"}`, header: []string{"Idempotency-Key", strings.Repeat("k", 129)}, status: 400, kind: "invalid", field: "Idempotency-Key"},
		{name: "submission for an unknown app", method: "POST", path: "/v1/deployments", body: `{"app":"none","sha":"` + sha + `"}`, status: 404, kind: "not_found"},
		{name: "large body", method: "POST", path: "/v1/deployments", body: strings.Repeat(" ", maxJSONBytes+1), status: 413, kind: "too_large"},

		{name: "app of another name", method: "PUT", path: "/v1/apps/other", body: app, status: 400, kind: "invalid", field: "name"},
		{name: "app without a name", method: "POST", path: "/v1/apps", body: `{}`, status: 400, kind: "invalid", field: "name"},
		{name: "app with a bad duration", method: "POST", path: "/v1/apps", body: `{"name":"x","deploy":{"deadline":"soon"}}`, status: 400, kind: "invalid", field: "deploy.deadline", text: "soon"},
		{name: "app with a bad selector", method: "POST", path: "/v1/apps", body: `{"name":"x","deploy":{"targets":"role ="}}`, status: 400, kind: "invalid", field: "deploy.targets"},
		{name: "app of an empty body", method: "PUT", path: "/v1/apps/hello", body: "", status: 400, kind: "invalid", field: "body", text: "is empty"},
		{name: "app of spaces", method: "PUT", path: "/v1/apps/hello", body: " \n", status: 400, kind: "invalid", field: "body", text: "is empty"},
		{name: "app of null", method: "PUT", path: "/v1/apps/hello", body: " null\n", status: 400, kind: "invalid", field: "body", text: "is empty"},
		{name: "null as a new app", method: "POST", path: "/v1/apps", body: "null", status: 400, kind: "invalid", field: "body", text: "is empty"},
		{name: "app of a list", method: "PUT", path: "/v1/apps/hello", body: "[]", status: 400, kind: "invalid", field: "body", text: "want an object"},
		{name: "app of text", method: "PUT", path: "/v1/apps/hello", body: `"hello"`, status: 400, kind: "invalid", field: "body", text: "want an object"},
		{name: "app of nothing", method: "PUT", path: "/v1/apps/hello", body: "{ }", status: 400, kind: "invalid", field: "body", text: "has no fields"},
		{name: "revision of letters", method: "PUT", path: "/v1/apps/new", body: app, header: []string{"If-Match", "abc"}, status: 400, kind: "invalid", field: "If-Match"},
		{name: "revision of the past", method: "PUT", path: "/v1/apps/hello?if_revision=77", body: `{"source":{"git":"g"},"build":{"command":["x"]}}`, status: 412, kind: "conflict", field: "If-Match", text: "is at revision"},
		{name: "new app that exists", method: "PUT", path: "/v1/apps/hello", body: "{}", header: []string{"If-Match", `"0"`}, status: 412, kind: "conflict", field: "If-Match", text: "already exists"},
		{name: "change of no app", method: "PUT", path: "/v1/apps/other", body: "{}", header: []string{"If-Match", `"4"`}, status: 412, kind: "conflict", field: "If-Match", text: "there is no app other"},
		{name: "plan of an unknown app", method: "POST", path: "/v1/apps/none/plan", status: 404, kind: "not_found"},
		{name: "plan of a word", method: "POST", path: "/v1/apps/hello/plan", body: `{"sha":"main"}`, status: 400, kind: "invalid", field: "sha"},
		{name: "plan of no app name", method: "POST", path: "/v1/apps/HELLO/plan", status: 400, kind: "invalid", field: "app"},
		{name: "plan of two things", method: "POST", path: "/v1/apps/hello/plan", body: `{"sha":"` + strings.Repeat("a", 40) + `","artifact":"` + zero + `"}`, status: 400, kind: "invalid", field: "artifact"},
		{name: "plan with a bad spec", method: "POST", path: "/v1/apps/hello/plan", body: `{"spec":{"deploy":{"strategy":{"waves":["200%"]}}}}`, status: 400, kind: "invalid", field: "deploy.strategy.waves"},
		{name: "plan with another app's spec", method: "POST", path: "/v1/apps/hello/plan", body: `{"spec":{"name":"other"}}`, status: 400, kind: "invalid", field: "spec.name"},
		{name: "plan with an unknown field", method: "POST", path: "/v1/apps/hello/plan", body: `{"spec":{"deploy":{"stratgy":{}}}}`, status: 400, kind: "invalid", field: "spec.deploy.stratgy"},
		{name: "approval of a word", method: "POST", path: "/v1/deployments/" + d.ID + "/approve", body: `{"plan":"yes"}`, status: 400, kind: "invalid", field: "plan"},
		{name: "plan of no deployment", method: "GET", path: "/v1/deployments/none/plan", status: 404, kind: "not_found"},
		{name: "rollback of an unknown app", method: "POST", path: "/v1/apps/none/rollback", status: 404, kind: "not_found"},
		{name: "restart of what runs nowhere", method: "POST", path: "/v1/apps/hello/restart", status: 409, kind: "conflict"},
		{name: "stop of an unknown app", method: "POST", path: "/v1/apps/none/stop", status: 404, kind: "not_found"},
		{name: "start by a word", method: "POST", path: "/v1/apps/hello/start", body: `{"at_once":"yes"}`, status: 400, kind: "invalid", field: "at_once"},
		{name: "stop with its data", method: "POST", path: "/v1/apps/hello/stop", body: `{"data":true}`, status: 400, kind: "invalid", field: "data"},
		{name: "restart by force", method: "POST", path: "/v1/apps/hello/restart", body: `{"force":true}`, status: 400, kind: "invalid", field: "force"},
		{name: "deletion of an unknown app", method: "POST", path: "/v1/apps/none/delete", status: 404, kind: "not_found"},
		{name: "deletion of an app that is deployed", method: "POST", path: "/v1/apps/hello/delete", status: 409, kind: "conflict", text: "force"},
		{name: "rollback to a word", method: "POST", path: "/v1/apps/hello/rollback", body: `{"to":"one"}`, status: 400, kind: "invalid", field: "to"},

		{name: "list of too many", method: "GET", path: "/v1/deployments?limit=1001", status: 400, kind: "invalid", field: "limit"},
		{name: "list of a word", method: "GET", path: "/v1/deployments?limit=many", status: 400, kind: "invalid", field: "limit", text: "integer"},
		{name: "wait for a word", method: "GET", path: "/v1/apps?index=1&wait=long", status: 400, kind: "invalid", field: "wait"},
		{name: "wait backwards", method: "GET", path: "/v1/apps?index=1&wait=-1s", status: 400, kind: "invalid", field: "wait"},
		{name: "index of a word", method: "GET", path: "/v1/apps?index=x", status: 400, kind: "invalid", field: "index"},
		{name: "log from before its start", method: "GET", path: "/v1/deployments/" + d.ID + "/logs?offset=-1", status: 400, kind: "invalid", field: "offset"},
		{name: "events after a word", method: "GET", path: "/v1/events", header: []string{"Last-Event-ID", "x.y"}, status: 400, kind: "invalid", field: "Last-Event-ID"},
		{name: "approval out of turn", method: "POST", path: "/v1/deployments/" + d.ID + "/approve", status: 409, kind: "conflict"},
		{name: "action on an unknown deployment", method: "POST", path: "/v1/deployments/none/cancel", status: 404, kind: "not_found"},
		{name: "unknown action", method: "POST", path: "/v1/deployments/" + d.ID + "/explode", status: 404, kind: "not_found"},

		{name: "chunk under a wrong digest", method: "PUT", path: "/v1/artifacts/chunks/" + zero, body: "x", status: 400, kind: "corrupt"},
		{name: "large chunk", method: "PUT", path: "/v1/artifacts/chunks/" + zero, body: strings.Repeat("x", starling.MaxChunkBytes+1), status: 413, kind: "too_large"},
		{name: "question about nothing", method: "POST", path: "/v1/artifacts/missing", body: `{"chunks":[]}`, status: 400, kind: "invalid", field: "chunks"},
		{name: "question about an empty digest", method: "POST", path: "/v1/artifacts/missing", body: `{"chunks":[""]}`, status: 400, kind: "invalid", field: "chunks"},
		{name: "no manifest", method: "POST", path: "/v1/artifacts", body: `{}`, status: 400, kind: "invalid", field: "manifest"},
		{name: "broken manifest", method: "POST", path: "/v1/artifacts", body: `{"manifest":"e30="}`, status: 400, kind: "invalid", field: "manifest.version"},
		{name: "manifest for no app name", method: "POST", path: "/v1/artifacts", body: `{"manifest":"e30=","app":"A"}`, status: 400, kind: "invalid", field: "app"},

		{name: "token without a name", method: "POST", path: "/v1/acl/tokens", body: `{"role":"viewer"}`, status: 400, kind: "invalid", field: "name"},
		{name: "token of no role", method: "POST", path: "/v1/acl/tokens", body: `{"name":"x","role":"king"}`, status: 400, kind: "invalid", field: "role"},
		{name: "unknown token", method: "DELETE", path: "/v1/acl/tokens/none", status: 404, kind: "not_found"},
		{name: "bootstrap without ACLs", method: "POST", path: "/v1/acl/bootstrap", status: 409, kind: "conflict"},
		{name: "unknown peer", method: "DELETE", path: "/v1/operator/raft/none", status: 404, kind: "not_found"},
		{name: "no successor", method: "POST", path: "/v1/operator/raft/transfer-leadership", status: 409, kind: "conflict"},
		{name: "join nobody", method: "POST", path: "/v1/operator/join", body: `{"addrs":[]}`, status: 400, kind: "invalid", field: "addrs"},
		{name: "a live member forced to leave", method: "POST", path: "/v1/operator/force-leave", body: `{"name":"m1"}`, status: 409, kind: "conflict"},
		{name: "nobody forced to leave", method: "POST", path: "/v1/operator/force-leave", body: `{}`, status: 400, kind: "invalid", field: "name"},
		{name: "the last server leaves", method: "POST", path: "/v1/operator/leave", status: 409, kind: "conflict"},
		{name: "no snapshot", method: "PUT", path: "/v1/operator/snapshot", body: "x", status: 400, kind: "corrupt", text: "is truncated"},
		{name: "half a snapshot", method: "PUT", path: "/v1/operator/snapshot", body: half, status: 400, kind: "corrupt"},
		{name: "another region's snapshot", method: "PUT", path: "/v1/operator/snapshot", body: foreign, status: 409, kind: "conflict", text: "belongs to region"},
		{name: "page of another site", method: "POST", path: "/v1/deployments", body: `{}`, header: []string{"Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site"}, status: 403, kind: "forbidden"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			res, body := request(t, srv, tc.method, tc.path, tc.body, tc.header...)
			p := problemIn(t, res, body)
			if p.Status != tc.status || p.Kind != tc.kind || p.Field != tc.field || !strings.Contains(p.Detail, tc.text) {
				t.Errorf("got %s\nwant %d, kind %q, field %q, text %q", body, tc.status, tc.kind, tc.field, tc.text)
			}
		})
	}
}

func TestBackendErrors(t *testing.T) {
	tests := []struct {
		err    error
		status int
		kind   string
	}{
		{starling.ErrNotLeader, 503, "not_leader"},
		{starling.ErrUnavailable, 503, "unavailable"},
		{starling.ErrFenced, 410, "fenced"},
		{starling.ErrForbidden, 403, "forbidden"},
		{context.DeadlineExceeded, 503, "unavailable"},
		{errors.New("secret of the house"), 500, "internal"},
	}
	for _, tc := range tests {
		b := newBackend("r1")
		fixture(t, b)
		b.fail = tc.err
		var logs logBuffer
		h := New(Config{Services: servicesOf(b), Logger: slog.New(slog.NewTextHandler(&logs, nil)), Patience: time.Millisecond})
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("POST", "/v1/deployments", strings.NewReader(`{"app":"hello","sha":"`+sha+`"}`)))
		p := problemIn(t, w.Result(), w.Body.String())
		if p.Status != tc.status || p.Kind != tc.kind {
			t.Errorf("%v: %s", tc.err, w.Body)
		}
		if (tc.status == 503) != (w.Header().Get("Retry-After") != "") {
			t.Errorf("%v: Retry-After %q", tc.err, w.Header().Get("Retry-After"))
		}
		if strings.Contains(w.Body.String(), "secret") || (tc.status == 500) != strings.Contains(logs.String(), "secret of the house") {
			t.Errorf("%v: answered %s, logged %s", tc.err, w.Body, logs.String())
		}
	}
}
