package compat

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func fetchOpenAPI(t *testing.T) []byte {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w, err := devcluster.New(filepath.Join(*binDir, "starling"), t.TempDir(), devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	must(err)
	defer func() { must(w.Close()) }()
	must(w.Start())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = w.Ready(ctx)
	must(err)
	res, err := http.Get("http://" + w.WithRole(starling.RoleServer)[0].HTTP + "/openapi.json")
	must(err)
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	must(err)
	return b
}

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 any    // a name, or a list of names
	Items                *schema
	AdditionalProperties *schema
	Properties           map[string]*schema
	Required             []string
	Enum                 []any
	AllOf, AnyOf, OneOf  []*schema
}

// UnmarshalJSON reads the schemas true and false as empty ones.
func (s *schema) UnmarshalJSON(b []byte) error {
	if b[0] != '{' {
		return nil
	}
	type plain schema
	return json.Unmarshal(b, (*plain)(s))
}

type body struct {
	Content map[string]struct{ Schema *schema }
}

type operation struct {
	OperationID string
	Parameters  []struct {
		Name, In string
		Required bool
		Schema   *schema
	}
	RequestBody body
	Responses   map[string]body
}

func (f facts) addOpenAPI(t *testing.T, text []byte) {
	t.Helper()
	var doc struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas map[string]*schema }
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	for name, s := range doc.Components.Schemas {
		f.addSchema("schema "+name, s)
	}
	for route, operations := range doc.Paths {
		for method, op := range operations {
			at := "http " + op.OperationID
			var required []string
			for _, p := range op.Parameters {
				f.addSchema(at+" "+p.In+" "+p.Name, p.Schema)
				if p.Required {
					required = append(required, p.Name)
				}
			}
			slices.Sort(required)
			f.addf("%s is %s %s, requires %v", at, strings.ToUpper(method), route, required)
			for media, c := range op.RequestBody.Content {
				f.addSchema(at+" request "+media, c.Schema)
			}
			for status, response := range op.Responses {
				if len(response.Content) == 0 {
					f.addf("%s %s", at, status)
				}
				for media, c := range response.Content {
					f.addSchema(at+" "+status+" "+media, c.Schema)
				}
			}
		}
	}
}

func (f facts) addSchema(at string, s *schema) {
	if s == nil {
		return
	}
	if s.Ref != "" {
		f.addf("%s: %s", at, path.Base(s.Ref))
	}
	kinds, ok := s.Type.([]any)
	if !ok {
		kinds = []any{s.Type}
	}
	for _, kind := range kinds {
		if kind != nil && kind != "null" {
			f.addf("%s: %v", at, kind)
		}
	}
	for _, value := range s.Enum {
		f.addf("%s may be %q", at, value)
	}
	for name, p := range s.Properties {
		f.addSchema(at+"."+name, p)
		if slices.Contains(s.Required, name) {
			f.addf("%s.%s required", at, name)
		} else {
			f.addf("%s.%s optional", at, name)
		}
	}
	f.addSchema(at+"[]", s.Items)
	f.addSchema(at+"{}", s.AdditionalProperties)
	for _, alternative := range slices.Concat(s.AllOf, s.AnyOf, s.OneOf) {
		f.addSchema(at, alternative)
	}
}

func TestOpenAPIFacts(t *testing.T) {
	const doc = `{"paths": {"/a": {"get": {"operationId": "read", "parameters": [], "responses": {"200": {}}}}},
		"components": {"schemas": {"App": {"type": "object", "required": [], "properties": {"name": {"type": "string", "enum": ["x"]}}}}}}`
	checkEdits(t, doc, func(f facts, text string) { f.addOpenAPI(t, []byte(text)) }, []edit{
		{`"name":`, `"more": {}, "name":`, false}, {`"x"`, `"x", "y"`, false}, {`"parameters": [`, `"parameters": [{"name": "q"}`, false},
		{`"parameters": [`, `"parameters": [{"name": "q", "required": true}`, true}, {`"required": [`, `"required": ["name"`, true},
		{"App", "Application", true}, {"string", "integer", true}, {"/a", "/b", true}, {"200", "201", true}, {`"x"`, `"y"`, true},
	})
}
