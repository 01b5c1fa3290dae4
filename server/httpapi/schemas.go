package httpapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const schemaPrefix = "#/components/schemas/"

// schemas describes types as encoding/json treats them, which differs by direction. A response has every field that
// is not omitempty, and later versions may add more. A request has few required fields, and unknown ones are
// rejected. A type used in both therefore has two schemas, such as App and AppInput.
type schemas struct {
	huma.Registry // stores the schemas
	types         map[string]reflect.Type
	input         bool
}

func newSchemas() schemas {
	return schemas{Registry: huma.NewMapRegistry(schemaPrefix, huma.DefaultSchemaNamer), types: map[string]reflect.Type{}}
}

// ofResponse describes the type of v as servers write it.
func (r schemas) ofResponse(v any) *huma.Schema { return r.Schema(reflect.TypeOf(v), true, "") }

// ofRequest describes the type of v as servers read it.
func (r schemas) ofRequest(v any) *huma.Schema {
	r.input = true
	return r.Schema(reflect.TypeOf(v), true, "")
}

// MarshalJSON implements json.Marshaler.
func (r schemas) MarshalJSON() ([]byte, error) { return json.Marshal(r.Map()) }

// Schema implements huma.Registry.
func (r schemas) Schema(t reflect.Type, _ bool, hint string) *huma.Schema {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return r.plain(t)
	}
	name := r.nameOf(t, hint)
	for r.types[name] != nil && r.types[name] != t {
		name += "_" // name collision: a test fails until the type gets a distinct name
	}
	if r.types[name] == nil {
		r.types[name], r.Map()[name] = t, &huma.Schema{} // placeholder for recursive types
		r.Map()[name] = r.object(t, name)
	}
	return &huma.Schema{Ref: schemaPrefix + name}
}

// nameOf returns a type's name in generated clients.
func (r schemas) nameOf(t reflect.Type, hint string) string {
	name := huma.DefaultSchemaNamer(t, hint)
	name = cmp.Or(map[string]string{
		"SelfDoc": "Caller", "IssuedDoc": "IssuedToken", "IssuedJoinDoc": "IssuedJoinToken",
		"MissingAnswer": "MissingChunks", "MissingBody": "MissingChunks", "JoinAnswer": "Joined",
		"MoveBody": "MoveApp", "RegisterBody": "Artifact", "RotateBody": "CellRotation", "BrowserBody": "BrowserSignIn",
		// These names are built into Python or JavaScript.
		"Warning": "ClusterWarning", "Event": "ClusterEvent", "File": "ManifestFile", "Bytes": "ByteCounts",
	}[name], name)
	for _, suffix := range []string{"Doc", "Body", "Request"} {
		name = strings.TrimSuffix(name, suffix)
	}
	if r.input {
		return strings.TrimPrefix(name, "New") + "Input"
	}
	return name
}

// plain returns the schema of a type that is not encoded as a struct.
func (r schemas) plain(t reflect.Type) *huma.Schema {
	s := huma.SchemaFromType(r, t)
	s.Nullable = false // nullability is set per field
	switch {
	case t == reflect.TypeFor[starling.Duration]():
		s.Description = "A duration, as in 90s or 1h30m"
	case t == reflect.TypeFor[starling.Digest]():
		s.Description = "sha256: and 64 hex digits"
	case t == reflect.TypeFor[starling.Phase]():
		s.Enum = []any{
			string(starling.PhaseQueued), string(starling.PhaseBuilding), string(starling.PhaseReplicating), string(starling.PhaseStaging),
			string(starling.PhaseAwaitingApproval), string(starling.PhaseRollingOut),
			string(starling.PhaseSucceeded), string(starling.PhaseFailed), string(starling.PhaseCancelled),
		}
	case t.Kind() == reflect.Uint32:
		s.Format = "int64" // int32 is signed, so it is too small
	case t.Kind() == reflect.Map && (t.Elem().Kind() == reflect.Slice || t.Elem().Kind() == reflect.Map):
		s.AdditionalProperties = orNull(r.plain(t.Elem()))
	}
	return s
}

func (r schemas) object(t reflect.Type, name string) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}}
	fields := fieldsOf(t)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		f := fields[key]
		s.Properties[key] = huma.SchemaFromField(r, f, name+f.Name)
		if strings.Contains(f.Tag.Get("json"), ",omit") {
			continue
		}
		s.Required = append(s.Required, key)
		if k := f.Type.Kind(); (k == reflect.Pointer || k == reflect.Slice || k == reflect.Map) && f.Tag.Get("nullable") != "false" {
			s.Properties[key] = orNull(s.Properties[key])
		}
	}
	if r.input {
		s.Required, s.AdditionalProperties = requiredFields(reflect.Zero(t).Interface()), false
	}
	return s
}

func orNull(s *huma.Schema) *huma.Schema {
	if s.Ref != "" {
		return &huma.Schema{Description: s.Description, AnyOf: []*huma.Schema{{Ref: s.Ref}, {Type: "null"}}}
	}
	s.Nullable = s.Type != ""
	return s
}

// requiredFields names the fields without which a request is always refused.
func requiredFields(v any) []string {
	switch v.(type) {
	case starling.Submission:
		return []string{"app"}
	case starling.Process:
		return []string{"run"}
	case starling.Metric:
		return []string{"query"}
	case starling.Environment:
		return []string{"family", "name", "order"}
	case starling.Freeze:
		return []string{"name", "from"}
	case starling.NewToken:
		return []string{"name", "role"}
	case starling.NewSink, starling.NewWebhook, starling.NewAuditStream:
		return []string{"name", "kind"}
	case starling.KeyringChange:
		return []string{"step", "key"}
	case starling.RightsQuery:
		return []string{"act"}
	case starling.Rule, leaveBody:
		return []string{"name"}
	case rulesBody:
		return []string{"rules"}
	case emergencyBody:
		return []string{"reason"}
	case registerBody:
		return []string{"manifest"}
	case missingBody:
		return []string{"chunks"}
	case moveBody:
		return []string{"to"}
	case joinBody:
		return []string{"addrs"}
	case resetBody:
		return []string{"proof"}
	case browserBody:
		return []string{"redirect_uri"}
	case signOutBody:
		return []string{"secret"}
	}
	return nil
}

// explainApp adds the server's defaults and validation hints to the request schema of an app.
func (r schemas) explainApp() {
	app := starling.App{Build: &starling.BuildSpec{}, Deploy: starling.DeploySpec{
		Health:   &starling.Health{},
		Hooks:    starling.Hooks{Deployment: &starling.OnceHooks{}},
		Strategy: starling.Strategy{Approvers: &starling.Approvers{}, Metrics: map[string]starling.Metric{"any": {}}, Traffic: &starling.TrafficAnalysis{}},
	}}
	fillDefaults(&app, nil)
	r.explain(r.ofRequest(app), reflect.ValueOf(app), "")
}

func (r schemas) explain(ref *huma.Schema, defaults reflect.Value, path string) {
	for key, f := range fieldsOf(defaults.Type()) {
		s, field := r.SchemaFromRef(ref.Ref).Properties[key], under(path, key)
		// Skip hints that are inherited from the enclosing block or use app file syntax.
		if hint := starling.HintOf(field); hint != starling.HintOf(path) && !strings.Contains(hint, " = ") {
			s.Description = hint
		}
		switch v := defaults.FieldByIndex(f.Index); {
		case s.Ref != "" && reflect.Indirect(v).IsValid():
			r.explain(s, reflect.Indirect(v), field)
		case v.Kind() == reflect.Map: // named blocks
			for name, block := range v.Seq2() {
				r.explain(r.ofRequest(block.Interface()), block, under(field, name.String()))
			}
		case !v.IsZero(), field == "deploy.strategy.auto_revert": // app files default this to true
			s.Default = v.Interface()
		}
	}
}
