package httpapi

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestOpenAPINamesEveryOperation(t *testing.T) {
	srv := serve(t, Config{Services: servicesOf(newBackend("r1")), Version: "1.2.3"})
	res, body := request(t, srv, "GET", "/openapi.json", "")
	if res.StatusCode != 200 {
		t.Fatal(res.Status)
	}
	var doc struct {
		OpenAPI string
		Info    struct{ Version string }
		Paths   map[string]map[string]struct {
			OperationID string
			RequestBody *struct{ Content map[string]any }
			Security    []any
		}
	}
	if err := json.Unmarshal([]byte(body), &doc); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(doc.OpenAPI, "3.1") || doc.Info.Version != "1.2.3" || strings.Contains(body, "ErrorModel") {
		t.Errorf("openapi %s, version %s", doc.OpenAPI, doc.Info.Version)
	}
	var got []string
	ids := map[string]bool{}
	for path, ops := range doc.Paths {
		for method, op := range ops {
			name := strings.ToUpper(method) + " " + path
			got = append(got, name)
			if ids[op.OperationID] || op.OperationID == "" {
				t.Errorf("%s: operation id %q is not its own", name, op.OperationID)
			}
			ids[op.OperationID] = true
		}
	}
	slices.Sort(got)
	var want []string
	for _, o := range operations() {
		want = append(want, o.method+" "+o.pattern)
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("described:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if doc.Paths["/v1/deployments"]["post"].RequestBody == nil || doc.Paths[pathChunk]["put"].RequestBody == nil {
		t.Error("bodies are not described")
	}
	// Every reference has its schema.
	for _, part := range strings.Split(body, `"$ref":"#/components/schemas/`)[1:] {
		name, _, _ := strings.Cut(part, `"`)
		if !strings.Contains(body, `"`+name+`":{`) {
			t.Errorf("schema %s is referred to and missing", name)
		}
	}
}
