package conformance

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const (
	patience    = 2 * time.Minute
	mediaJSON   = "application/json"
	mediaEvents = "text/event-stream"
)

// description is what a server says of its API, and what of that has been seen.
type description struct {
	*openapi3.T
	editions []routers.Router             // OpenAPI 3.1 and 3.0
	compiled openapi3.JSONSchema2020Cache // without it, each validation compiles its schema again
	seen     sync.Map                     // operation IDs with a status or the name of an event behind them
}

// describe reads and validates both editions. It closes the objects of answers, which are open for the sake of later
// versions: this one must describe all its fields.
func describe(c caller) *description {
	d := &description{}
	for _, path := range []string{"/openapi.json", "/openapi-3.0.json"} {
		doc, err := openapi3.NewLoader().LoadFromData([]byte(c.await("GET "+path, "", `"openapi"`).body))
		must(c.t, err)
		must(c.t, doc.Validate(c.t.Context()))
		for name, s := range doc.Components.Schemas {
			s.Value.AdditionalProperties.Has = new(false)
			if strings.HasSuffix(name, "_") {
				c.t.Errorf("two types want the name of schema %s: give one another in nameOf, in httpapi/schemas.go", name)
			}
		}
		router, err := gorillamux.NewRouter(doc)
		must(c.t, err)
		d.T, d.editions = cmp.Or(d.T, doc), append(d.editions, router)
	}
	return d
}

func (d *description) each(f func(method, path string, op *openapi3.Operation)) {
	for _, path := range d.Paths.InMatchingOrder() {
		for method, op := range d.Paths.Value(path).Operations() {
			f(method, path, op)
		}
	}
}

// caller asks one server.
type caller struct {
	*description
	t           *testing.T
	addr, token string
	until       string // an answer that has no end is read up to the event that holds this
}

// exchange is a request with its answer.
type exchange struct {
	req        *http.Request
	sent, body string
	status     int
	header     http.Header
}

// field returns a field of a JSON object as text.
func (x exchange) field(name string) string {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(x.body), &fields); err != nil {
		return err.Error()
	}
	var text string
	if json.Unmarshal(fields[name], &text) != nil {
		return string(fields[name])
	}
	return text
}

// send makes a request, as in "GET /v1/apps", with headers as in "Accept: text/plain". It checks nothing.
func (c caller) send(line, body string, headers ...string) (x exchange, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience(c.t, patience))
	defer cancel()
	method, path, _ := strings.Cut(line, " ")
	if x.req, err = http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, strings.NewReader(body)); err != nil {
		return x, err
	}
	if x.sent = body; body != "" {
		x.req.Header.Set("Content-Type", mediaJSON)
	}
	if c.token != "" {
		x.req.Header.Set("Authorization", "Bearer "+c.token)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		x.req.Header.Set(name, value)
	}
	res, err := http.DefaultClient.Do(x.req)
	if err != nil {
		return x, err
	}
	defer res.Body.Close()
	var all strings.Builder
	for lines := bufio.NewReader(res.Body); err == nil; {
		line, err = lines.ReadString('\n')
		if all.WriteString(line); c.until != "" && line == "\n" && strings.Contains(all.String(), c.until) {
			err = io.EOF
		}
	}
	if x.status, x.header, x.body = res.StatusCode, res.Header, all.String(); errors.Is(err, io.EOF) {
		return x, nil
	}
	return x, err
}

// repeat sends a request until its answer will do, and checks that one.
func (c caller) repeat(done func(exchange) bool, line, body string, headers ...string) exchange {
	c.t.Helper()
	for end := time.Now().Add(testenv.Patience(c.t, patience)); ; time.Sleep(100 * time.Millisecond) {
		x, err := c.send(line, body, headers...)
		if err == nil && done(x) {
			c.check(x)
			return x
		}
		if time.Now().After(end) {
			c.t.Fatalf("%s: still %d: %v %s", line, x.status, err, x.body)
		}
	}
}

// ask takes any answer that does not say to try again.
func (c caller) ask(line, body string, headers ...string) exchange {
	c.t.Helper()
	return c.repeat(func(x exchange) bool { return x.status != http.StatusServiceUnavailable }, line, body, headers...)
}

// do expects a status.
func (c caller) do(status int, line, body string, headers ...string) exchange {
	c.t.Helper()
	x := c.ask(line, body, headers...)
	if x.status != status {
		c.t.Fatalf("%s: %d, want %d: %s", line, x.status, status, x.body)
	}
	return x
}

// await waits for a success that holds a text.
func (c caller) await(line, body, text string) exchange {
	c.t.Helper()
	return c.repeat(func(x exchange) bool { return x.status < 300 && strings.Contains(x.body, text) }, line, body)
}

// check wants every answer to fit the description, and every request that was not refused.
func (c caller) check(x exchange) {
	c.t.Helper()
	if c.description == nil {
		return // this is the request for it
	}
	for _, router := range c.editions {
		in := c.input(router, x)
		err := c.checkAnswer(in, x)
		if x.status < http.StatusBadRequest {
			err = errors.Join(err, checkRequest(c.t.Context(), in))
		}
		if err != nil {
			c.t.Errorf("%s %s, answered %d, does not fit OpenAPI %s: %.1000s", x.req.Method, x.req.URL.RequestURI(), x.status, in.Route.Spec.OpenAPI, err)
			return
		}
	}
	op := c.input(c.editions[0], x).Route.Operation
	if _, again := c.seen.LoadOrStore(op.OperationID+" "+strconv.Itoa(x.status), true); !again && x.status < 300 {
		c.checkRefusals(op, x)
	}
}

func (c caller) input(router routers.Router, x exchange) *openapi3filter.RequestValidationInput {
	c.t.Helper()
	req := x.req.Clone(c.t.Context())
	if x.sent != "" {
		req.Body = io.NopCloser(strings.NewReader(x.sent))
	}
	route, params, err := router.FindRoute(req)
	must(c.t, err)
	return &openapi3filter.RequestValidationInput{Request: req, Route: route, PathParams: params, Options: &openapi3filter.Options{
		AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, SkipSettingDefaults: true, RejectWhenRequestBodyNotSpecified: true,
		SchemaValidationOptions: []openapi3.SchemaValidationOption{openapi3.WithJSONSchema2020Cache(&c.compiled)},
	}}
}

func checkRequest(ctx context.Context, in *openapi3filter.RequestValidationInput) error {
	for name := range in.Request.URL.Query() {
		if in.Route.Operation.Parameters.GetByInAndName("query", name) == nil {
			return fmt.Errorf("the parameter %s is not described", name)
		}
	}
	return openapi3filter.ValidateRequest(ctx, in)
}

func (c caller) checkAnswer(in *openapi3filter.RequestValidationInput, x exchange) error {
	op := in.Route.Operation
	answer := op.Responses.Status(x.status)
	if x.status >= http.StatusBadRequest {
		answer = op.Responses.Default()
	}
	if answer == nil {
		return errors.New("the status is not described")
	}
	usual := strings.Fields("Date Vary Connection Content-Length Content-Type Cache-Control X-Content-Type-Options X-Accel-Buffering")
	for name := range answer.Value.Headers {
		usual = append(usual, http.CanonicalHeaderKey(name))
	}
	for name := range x.header {
		if !slices.Contains(usual, name) {
			return fmt.Errorf("the header %s is not described", name)
		}
	}
	kind := x.header.Get("Content-Type")
	media := answer.Value.Content.Get(kind)
	if media == nil && x.body != "" {
		return fmt.Errorf("a body of %s is not described: see answerContent in httpapi/openapi.go", kind)
	}
	if kind == mediaEvents && media != nil {
		if err := c.checkEvents(in.Route, media, x.body); err != nil {
			return err
		}
	}
	return openapi3filter.ValidateResponse(c.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: in, Status: x.status, Header: x.header, Body: io.NopCloser(strings.NewReader(x.body)),
		Options: &openapi3filter.Options{
			ExcludeResponseBody:     kind == mediaEvents || kind == "application/x-ndjson",
			SchemaValidationOptions: in.Options.SchemaValidationOptions,
		},
	})
}

// eventsOf returns the name of the schema for each name of an event.
func eventsOf(media *openapi3.MediaType) map[string]string {
	out := map[string]string{}
	if media != nil {
		for name, schema := range media.Extensions["x-events"].(map[string]any) {
			out[name] = strings.TrimPrefix(schema.(map[string]any)["$ref"].(string), "#/components/schemas/")
		}
	}
	return out
}

func (c caller) checkEvents(route *routers.Route, media *openapi3.MediaType, stream string) error {
	for event := range strings.SplitSeq(stream, "\n\n") {
		fields := map[string]string{"event": "message"}
		for line := range strings.SplitSeq(event, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			fields[name] = value
		}
		if fields["data"] == "" {
			continue
		}
		schema := route.Spec.Components.Schemas[eventsOf(media)[fields["event"]]]
		if schema == nil {
			return fmt.Errorf("the event %s is not described: see answerContent in httpapi/openapi.go", fields["event"])
		}
		var data any
		must(c.t, json.Unmarshal([]byte(fields["data"]), &data))
		if err := schema.Value.VisitJSON(data); err != nil {
			return fmt.Errorf("%s: %w", event, err)
		}
		c.seen.Store(route.Operation.OperationID+" "+fields["event"], true)
	}
	return nil
}

// checkRefusals spoils a JSON body that was taken, in each way that the description forbids at first sight: the server
// must refuse that too.
func (c caller) checkRefusals(op *openapi3.Operation, x exchange) {
	c.t.Helper()
	if op.RequestBody == nil {
		return
	}
	media := op.RequestBody.Value.Content.Get(mediaJSON)
	if media == nil || media.Schema.Ref == "" {
		return
	}
	var body map[string]any
	must(c.t, json.Unmarshal([]byte(cmp.Or(x.sent, "{}")), &body))
	spoilt := []string{`{"unheard_of":1}`}
	if op.RequestBody.Value.Required {
		spoilt = append(spoilt, "")
	}
	withoutRequired(media.Schema.Value, body, func() {
		b, err := json.Marshal(body)
		must(c.t, err)
		spoilt = append(spoilt, string(b))
	})
	for _, body := range spoilt {
		y := c.ask(x.req.Method+" "+x.req.URL.RequestURI(), body)
		if y.status != http.StatusBadRequest && y.status != http.StatusForbidden || checkRequest(c.t.Context(), c.input(c.editions[0], y)) == nil {
			c.t.Errorf("%s: both description and server should refuse %q: %d %s", op.OperationID, body, y.status, y.body)
		}
	}
}

// withoutRequired takes one required field after the other out of v, at any depth, for as long as f runs.
func withoutRequired(s *openapi3.Schema, v any, f func()) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			withoutRequired(s.Items.Value, item, f)
		}
	case map[string]any:
		for _, name := range s.Required {
			kept := v[name]
			delete(v, name)
			f()
			v[name] = kept
		}
		for name, field := range v {
			if of := cmp.Or(s.Properties[name], s.AdditionalProperties.Schema); of != nil {
				withoutRequired(of.Value, field, f)
			}
		}
	}
}
