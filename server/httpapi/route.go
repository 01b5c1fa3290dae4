package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// place says which server serves a request.
type place int

const (
	here         place = iota // any server
	atLeader                  // the leader of this region
	atApp                     // the leader of the home of the app in the path
	atDeployment              // the leader of the home of the deployment in the path
	atArtifact                // as atApp for the app of the artifact in the path; without one, as atLeader
	atSubmitted               // the leader of the home of the app in the body
	atApplied                 // as atApp, but an app that is new begins in this region
)

// route is one operation of the API.
type route struct {
	method, path string
	id, summary  string
	role         starling.ACLRole // "": open to everybody
	demand       demand           // required, also of a public route
	place        place
	body         any // example of the JSON body; nil: none is read
	raw          bool
	stream       bool                                          // the handler reads the body, maxBytes at most, as it comes
	duplex       bool                                          // the answer begins while the body still comes
	upload       bool                                          // the body may take long, provided that it keeps arriving
	maxBytes     int64                                         // of the body; 0: maxJSONBytes
	status       int                                           // of success, 0: 200
	consistent   bool                                          // a read that takes ?consistent
	regional     bool                                          // takes ?region, and is then served by that region
	observes     bool                                          // it shows what nodes report, for which a new leader waits
	reads        bool                                          // changes nothing, though it is no GET
	anywhere     bool                                          // where its place cannot be reached, any server tells what it knows
	keyed        bool                                          // a change that is harmless twice, by an idempotency key or by itself
	media        string                                        // of a raw body; "": bytes
	guard        func(*http.Request) (leave func(), err error) // of a route open to everybody, before its body is read
	params       map[string]param                              // by name; register finds them
}

// call is what the middleware has found out about a request.
type call struct {
	actor   string
	from    starling.Origin
	token   *starling.Token // nil: this server runs without tokens, or the route needs none
	permit  *permit         // nil if token is
	header  http.Header
	body    []byte
	stale   bool // ?stale was asked
	attempt *attempt
	stream  io.Reader // of a route with a stream
	app, id string    // in the path
	digest  string    // likewise
	judged  *uint64   // revision of the app with which a new spec was compared

	conditions conditions // of a route that takes Conditional
}

type callKey struct{}

func callOf(ctx context.Context) call {
	c, _ := ctx.Value(callKey{}).(call) // always there: register puts it
	return c
}

// register adds an operation. Its requests are authorized, their bodies read, and
// those that another server must serve passed on, before h is called.
func register[I, O any](a *api, r route, h func(context.Context, *I) (*O, error)) {
	if err := r.checkDemand(); err != nil {
		panic(err) // a programming error, like a malformed pattern in a ServeMux
	}
	r.params = paramsOf(reflect.TypeFor[I]())
	a.routes, h = append(a.routes, r), withAuthorization(a, r, conditioned(a, r, h))
	op := huma.Operation{
		Method: r.method, Path: r.path, OperationID: r.id, Summary: r.summary,
		DefaultStatus: r.status,
		Tags:          []string{tagOf(r.path)},
		Responses:     map[string]*huma.Response{"default": a.problemAnswer()},
		Middlewares:   huma.Middlewares{func(ctx huma.Context, next func(huma.Context)) { a.admit(r, ctx, next) }},
	}
	if r.role != "" {
		op.Security = []map[string][]string{{"token": {}}}
		op.Description = fmt.Sprintf("Requires a token with role %s or higher.", r.role)
	}
	huma.Register(a.huma, op, func(ctx context.Context, in *I) (*O, error) {
		out, err := h(ctx, in)
		if err == nil {
			return out, nil
		}
		t, err := callOf(ctx).attempt, cmp.Or(callOf(ctx).permit.ended(), err)
		if r.repeatable(err) {
			t.lost = err
			return nil, nil // serve looks for the leader again
		}
		p := a.problem(r, err)
		t.refused = p.Status
		return nil, p
	})
	a.describe(r)
}

func tagOf(path string) string {
	tag, _, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	return cmp.Or(tag, "status") // /healthz and /readyz
}

// admit authorizes a request, reads its body, and has it answered.
func (a *api) admit(r route, hctx huma.Context, next func(huma.Context)) {
	req, w := humago.Unwrap(hctx)
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	req = req.WithContext(ctx)
	hctx = humago.NewContext(hctx.Operation(), req, w)
	var c call
	admitting(r, req, &c)
	done, ok := a.throttle(r, w, req)
	if !ok {
		return
	}
	defer done()
	if r.keyed && req.Header.Get(headerKey) == "" {
		req.Header.Set(headerKey, autoKey+rand.Text()) // so that servers may try again while the leader changes
	}
	c, err := a.authorize(r, req)
	c.header, c.stale = req.Header, asked(req, "stale")
	if c.from = originOf(req); c.token != nil {
		c.from.Token = c.token.ID
	}
	if err == nil && c.token != nil {
		defer a.permit(r, w, req, &c, cancel)()
	}
	if err == nil && r.guard != nil {
		var leave func()
		if leave, err = r.guard(req); err == nil {
			defer leave()
		}
	}
	switch {
	case err != nil:
	case r.body != nil || r.raw:
		c.body, err = readBody(w, req, r)
	case r.stream:
		req.Body = http.MaxBytesReader(w, req.Body, r.maxBytes)
		if r.duplex {
			req.Body, err = talkative(w, req)
		}
		defer req.Body.Close()
		c.stream = req.Body
	}
	if err == nil {
		err = checkAsked(r, req)
	}
	if err == nil {
		err = a.serve(r, hctx, next, &c)
	}
	if err != nil {
		writeProblem(w, a.problem(r, cmp.Or(c.permit.ended(), err)))
	}
}

// authorize finds out who calls, and refuses those who may not use the route for anything.
func (a *api) authorize(r route, req *http.Request) (call, error) {
	if r.role == "" || !a.ACLEnabled {
		return call{actor: "anonymous"}, nil
	}
	secret := bearerOf(req)
	if secret == "" {
		return call{}, &Problem{
			Status: http.StatusUnauthorized, Kind: "unauthorized", Detail: "a token is required",
			Hint: "send the header Authorization: Bearer SECRET; the CLI reads it from STARLING_TOKEN, or from starling login",
		}
	}
	token, err := a.authenticate(secret)
	if err != nil {
		// Made a moment ago at the leader, it may not have arrived at this server.
		ctx, cancel := context.WithTimeout(req.Context(), tokenLag)
		a.State.WaitIndex(ctx, a.State.Leader().Index)
		cancel()
		token, err = a.authenticate(secret)
	}
	if err != nil {
		return call{}, err
	}
	return call{actor: token.Actor(), token: token, app: req.PathValue("app"), id: req.PathValue("id"), digest: req.PathValue("digest")}, a.mayAsk(r, token)
}

// bearerOf returns the secret in a request's Authorization header, or "".
func bearerOf(req *http.Request) string {
	scheme, secret, _ := strings.Cut(req.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(secret)
}

func (a *api) authenticate(secret string) (*starling.Token, error) {
	token, err := a.Access.Authenticate(secret)
	if errors.Is(err, starling.ErrForbidden) {
		return nil, &Problem{
			Status: http.StatusUnauthorized, Kind: "unauthorized", Detail: err.Error(),
			Hint: "sign in with starling login, or ask an operator for a token: starling acl token create",
		}
	}
	return token, err
}

// readBody reads a bounded body in bounded time and leaves a copy for passing on.
func readBody(w http.ResponseWriter, req *http.Request, r route) ([]byte, error) {
	limit, within := r.maxBytes, bodyWithin
	if limit == 0 {
		limit = maxJSONBytes
	} else if limit > starling.MaxChunkBytes && r.guard == nil { // strangers get no more time
		within = largeBodyWithin
	}
	rc := http.NewResponseController(w)
	if err := rc.SetReadDeadline(time.Now().Add(within)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return nil, fmt.Errorf("read the body: %w", err)
	}
	body := req.Body
	if r.upload {
		body = uploadBody{body, rc, within, time.Now().Add(maxUploadTime)}
	}
	var b []byte
	err := error(&http.MaxBytesError{Limit: limit})
	if req.ContentLength <= limit { // else it says itself that it is too long
		b, err = io.ReadAll(http.MaxBytesReader(w, body, limit))
	}
	// The deadline must not end the request while it is being served.
	if derr := rc.SetReadDeadline(time.Time{}); derr != nil && !errors.Is(derr, http.ErrNotSupported) {
		return nil, fmt.Errorf("read the body: %w", derr)
	}
	var large *http.MaxBytesError
	switch {
	case errors.Is(err, starling.ErrUnavailable):
		return nil, err
	case errors.As(err, &large):
		return nil, &Problem{
			Status: http.StatusRequestEntityTooLarge, Kind: "too_large",
			Detail: fmt.Sprintf("the body is longer than %d bytes", limit), Hint: "send a smaller body; upload artifacts chunk by chunk, as starling artifact push does",
		}
	case err != nil:
		return nil, starling.WithHint("body", "send the whole request again: the connection was lost or timed out", "was truncated: %v", err)
	}
	if !r.raw { // here, so that rights, the audit trail, the handler and the leader all read the same
		if b, err = plainJSON(b); err != nil {
			return nil, err
		}
	}
	req.Body = io.NopCloser(bytes.NewReader(b))
	req.ContentLength = int64(len(b))
	req.TransferEncoding = nil
	return b, nil
}

// asked reports whether the query has a flag: ?stale, ?consistent.
func asked(req *http.Request, flag string) bool {
	q := req.URL.Query()
	return q.Has(flag) && q.Get(flag) != "false"
}

// checkAsked refuses ?consistent where it cannot be kept.
func checkAsked(r route, req *http.Request) error {
	switch {
	case !asked(req, "consistent"):
		return nil
	case !r.consistent:
		return starling.Invalidf("consistent", "%s %s does not support consistent reads: omit the parameter", r.method, r.path)
	case asked(req, "stale"):
		return starling.Invalidf("consistent", "cannot be combined with ?stale: use only one")
	}
	return nil
}
