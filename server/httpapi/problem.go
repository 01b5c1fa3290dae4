package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

// Problem is the answer to a request that failed (RFC 9457, "application/problem+json").
type Problem struct {
	Title  string `json:"title" doc:"Summary of the problem type"`
	Status int    `json:"status" doc:"HTTP status code"`
	Detail string `json:"detail" doc:"Explanation of this occurrence of the problem"`
	Kind   string `json:"kind" enum:"invalid,not_found,conflict,fenced,unauthorized,forbidden,corrupt,not_leader,unavailable,too_large,rate_limited,method,internal" doc:"Machine-readable problem type"`
	Field  string `json:"field,omitempty" doc:"The invalid part of the input: a parameter name, or a dotted path in the body"`
	In     string `json:"in,omitempty" enum:"body,query,path,header" doc:"Location of the field in the request"`
	// Pointer is "#" for the body as a whole.
	Pointer string `json:"pointer,omitempty" doc:"For a field in a JSON body, its JSON pointer in URI fragment form (RFC 6901), e.g. #/deploy/strategy/waves/1"`
	Hint    string `json:"hint" doc:"Suggestion for resolving the problem"`

	UnreachableHome string `json:"unreachable_home,omitempty" doc:"In a 503 response to a rollback, stop, cancel or abort: the app's home region, where no leader is responding"`
	Removed         bool   `json:"removed,omitempty" doc:"In a 404 response to a read of a node: the region had a machine of this name, which was removed"`
}

// Error implements error.
func (p *Problem) Error() string {
	if p.Field != "" {
		return p.Field + ": " + p.Detail
	}
	return p.Detail
}

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Problem) ContentType(string) string { return "application/problem+json" }

// GetHeaders implements huma.HeadersError.
func (p *Problem) GetHeaders() http.Header {
	h := http.Header{}
	switch p.Status {
	case http.StatusServiceUnavailable:
		h.Set("Retry-After", "1")
	case http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Bearer realm="starling"`)
	}
	return h
}

// kind says how an error of the domain is told.
type kind struct {
	err    error
	status int
	name   string
	hint   string
}

// kinds maps the domain's sentinel errors; the first that fits counts.
func kinds() []kind {
	return []kind{
		{starling.ErrNotFound, http.StatusNotFound, "not_found", "check the name, and which region was queried"},
		{starling.ErrFenced, http.StatusGone, "fenced", "it was superseded by a newer change: check the current state"},
		{starling.ErrConflict, http.StatusConflict, "conflict", "this is not possible in the current state: check the state before trying again"},
		{starling.ErrForbidden, http.StatusForbidden, "forbidden", "ask someone whose role allows it, or ask an operator for a token with that role: starling acl token create"},
		{starling.ErrCorrupt, http.StatusBadRequest, "corrupt", "send the bytes again; their SHA-256 must be the digest"},
		{starling.ErrNotLeader, http.StatusServiceUnavailable, "not_leader", "the leader has just changed: try again in a second"},
		{starling.ErrUnavailable, http.StatusServiceUnavailable, "unavailable", "try again in a second; reads of an app or a deployment can add ?stale to see this region's copy"},
		{context.DeadlineExceeded, http.StatusServiceUnavailable, "unavailable", "the request timed out: try again"},
		{context.Canceled, http.StatusServiceUnavailable, "unavailable", "the server is stopping: try another one"},
	}
}

// problemOf describes err. It reports false if err is of no known kind: then the answer
// says nothing of its text, which belongs into the log.
func problemOf(err error) (*Problem, bool) {
	var p *Problem
	if errors.As(err, &p) {
		return p, true
	}
	var field *starling.FieldError
	if errors.As(err, &field) {
		status := http.StatusBadRequest
		if reused := new(starling.ReusedKeyError); errors.As(err, &reused) {
			status = http.StatusUnprocessableEntity // as draft-ietf-httpapi-idempotency-key-header says
		}
		return &Problem{Status: status, Kind: "invalid", Field: field.Field, Detail: field.Problem, Hint: field.Hint}, true
	}
	var stale *starling.StaleError
	if errors.As(err, &stale) {
		return &Problem{Status: http.StatusPreconditionFailed, Kind: "conflict", Field: stale.Field, Detail: stale.Detail, Hint: stale.Hint}, true
	}
	for _, k := range kinds() {
		if errors.Is(err, k.err) {
			if advised, ok := errors.AsType[*starling.Advised](err); ok {
				k.hint = advised.Hint
			} else if k.status == http.StatusNotFound {
				k.hint = firstOf(hintOfMissing(err.Error()), k.hint)
			}
			p = &Problem{Status: k.status, Kind: k.name, Detail: err.Error(), Hint: k.hint}
			if home, ok := errors.AsType[*forward.UnreachableError](err); ok {
				p.UnreachableHome = home.Region
			}
			_, p.Removed = errors.AsType[*starling.RemovedError](err)
			return p, true
		}
	}
	return &Problem{
		Status: http.StatusInternalServerError, Kind: "internal", Detail: "internal error; see this server's log",
		Hint: "ask an operator to check the log of the server that responded, or try another server",
	}, false
}

// problem describes what was wrong with a request for r, and logs what the answer does not tell.
func (a *api) problem(r route, err error) *Problem {
	p, known := problemOf(err)
	if !known {
		a.Logger.Error("request failed", "request", r.id, "error", err)
	}
	p.Title = http.StatusText(p.Status)
	r.locate(p)
	return p
}

// writeProblem answers with p outside of huma.
func writeProblem(w http.ResponseWriter, p *Problem) {
	p.Title = http.StatusText(p.Status)
	for k, v := range p.GetHeaders() {
		w.Header()[k] = v
	}
	w.Header().Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // the caller is gone: nobody is left to tell
}

// plainProblem turns huma's own errors, about parameters, into a Problem.
func plainProblem(ctx huma.Context, _ string, v any) (any, error) {
	e, ok := v.(*huma.ErrorModel)
	if !ok {
		return v, nil
	}
	p := &Problem{Title: http.StatusText(invalidStatus(e.Status)), Status: invalidStatus(e.Status), Kind: "invalid", Detail: e.Detail}
	if p.Status >= http.StatusInternalServerError {
		p.Kind = "internal"
	}
	if len(e.Errors) > 0 {
		p.In, p.Field, _ = strings.Cut(e.Errors[0].Location, ".")
		p.Detail = e.Errors[0].Message // never the value: it may be a secret
	}
	for _, param := range ctx.Operation().Parameters {
		if param.Name == p.Field && param.In == p.In {
			p.Hint = param.Description
		}
	}
	if p.Hint == "" {
		p.Hint = hintOperation(ctx.Operation().OperationID)
	}
	return p, nil
}

// invalidStatus is 400 for huma's 422, so that invalid input has one status.
func invalidStatus(status int) int {
	if status == http.StatusUnprocessableEntity {
		return http.StatusBadRequest
	}
	return status
}

// humaContext is huma.Context by a name that does not hide its method Context.
type humaContext huma.Context

// plainContext applies invalidStatus to what huma writes by itself, and lets nothing through
// of a request for which the leader is looked for again.
type plainContext struct {
	humaContext
	attempt *attempt
}

// SetStatus implements huma.Context.
func (c plainContext) SetStatus(status int) {
	switch {
	case c.attempt.lost != nil:
	case status == c.attempt.refused:
		c.humaContext.SetStatus(status)
	default:
		c.humaContext.SetStatus(invalidStatus(status))
	}
}

// Unwrap lets humago find the request below.
func (c plainContext) Unwrap() huma.Context { return c.humaContext }
