package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxProblemBytes = 16 << 10 // bytes of an error response captured for the audit trail

// witness wraps a request outside all routes, to record it in the audit trail unless a Raft command or another server does.
type witness struct {
	http.ResponseWriter
	starling.AuditCall
	route   route         // zero if no route matched
	req     *http.Request // as passed to the route
	call    *call
	proxied bool
	session bool // the request begins or ends a session
	status  int
	problem []byte
}

type witnessKey struct{}

func witnessOf(req *http.Request) *witness { return req.Context().Value(witnessKey{}).(*witness) }

func (a *api) witnessed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, req *http.Request) {
		w := &witness{ResponseWriter: rw, req: req, call: &call{}, status: http.StatusOK}
		ctx := starling.WithAuditCall(context.WithValue(req.Context(), witnessKey{}, w), &w.AuditCall)
		defer func() { // also runs if the response is aborted
			if outcome := w.outcome(); outcome != "" {
				a.Auditor.NoteAudit(ctx, a.entryOf(w, outcome))
			}
		}()
		next.ServeHTTP(w, req.WithContext(ctx))
	})
}

// admitting stores a request's route for auditing, along with the call that will identify the caller.
func admitting(r route, req *http.Request, c *call) {
	w := witnessOf(req)
	w.route, w.req, w.call = r, req, c
}

// handling is called before a handler runs locally. Operator actions on Raft and gossip are not Raft commands, so
// they are audited in advance.
func (a *api) handling(req *http.Request) {
	w := witnessOf(req)
	w.AuditCaller = callerOf(req, w.call.token)
	if w.route.audited() && strings.HasPrefix(w.route.path, "/v1/operator/") {
		a.Auditor.NoteAudit(req.Context(), a.entryOf(w, starling.AuditBegun))
	}
}

// noteCommand records the command line of a run before it starts.
func (a *api) noteCommand(ctx context.Context, command string) {
	e := a.entryOf(ctx.Value(witnessKey{}).(*witness), starling.AuditBegun)
	e.Asked["command"] = command
	a.Auditor.NoteAudit(ctx, e)
}

// attributeToSession attributes a request's audit entry to the session that it begins or ends, which no header identifies.
func attributeToSession(ctx context.Context, t *starling.Token) {
	w := ctx.Value(witnessKey{}).(*witness)
	w.session, w.call, w.AuditCaller = true, &call{actor: t.Actor(), token: t}, callerOf(w.req, t)
}

// audited reports whether a route's requests are recorded regardless of their outcome.
func (r route) audited() bool {
	return r.id == "save-snapshot" || r.id != "" && r.method != http.MethodGet && !r.reads
}

// outcome is empty if there is nothing to record.
func (w *witness) outcome() starling.AuditOutcome {
	switch {
	case w.proxied:
		return ""
	case w.status == http.StatusUnauthorized, w.status == http.StatusForbidden, w.status == http.StatusTooManyRequests:
		return starling.AuditRefused
	case !w.route.audited() && !w.session:
		return ""
	case w.route.id == "put-chunk" && w.status == http.StatusNotFound: // a patch's base is missing, so the whole chunk follows
		return ""
	case w.status >= http.StatusInternalServerError:
		return starling.AuditFailed
	case w.status >= http.StatusBadRequest:
		return starling.AuditRefused
	case w.Recorded.Load(), w.route.id == "put-chunk", w.route.id == "missing-chunks": // chunks count once their artifact is registered
		return ""
	}
	return starling.AuditDone
}

func callerOf(req *http.Request, token *starling.Token) starling.AuditCaller {
	from := originOf(req)
	c := starling.AuditCaller{Addr: from.Addr, Agent: starling.AuditText(from.Agent), Request: starling.AuditText(req.Method + " " + req.URL.Path)}
	if token != nil {
		if c.Token = token.ID; token.Person != nil {
			c.Person = token.Person.Name
		}
	}
	return c
}

func (a *api) entryOf(w *witness, outcome starling.AuditOutcome) starling.AuditEntry {
	token, actor := w.call.token, w.call.actor
	if _, secret, ok := strings.Cut(w.req.Header.Get("Authorization"), " "); ok && token == nil { // rejected before authentication
		if known, err := a.Access.Authenticate(strings.TrimSpace(secret)); err == nil {
			token, actor = known, known.Actor()
		}
	}
	e := starling.AuditEntry{Action: cmp.Or(w.route.id, "request"), Outcome: outcome, Actor: actor, AuditCaller: callerOf(w.req, token), Asked: w.asked()}
	switch e.App = cmp.Or(starling.AuditText(w.req.PathValue("app")), e.Asked["app"]); {
	case w.route.place == atApplied:
		e.App = cmp.Or(e.App, e.Asked["name"])
	case w.route.place == atDeployment && token != nil && w.status != http.StatusTooManyRequests:
		if d, ok := a.State.Deployment(w.req.PathValue("id")); ok {
			e.App = d.App
		}
	}
	if outcome != starling.AuditBegun {
		e.Status = w.status
	}
	if p := new(Problem); json.Unmarshal(w.problem, p) == nil {
		if e.Reason = starling.AuditText(p.Detail); p.Kind == "invalid" { // its detail may quote the value
			e.Reason = starling.AuditText("invalid " + cmp.Or(p.Field, "request"))
		}
	}
	return e
}

// asked returns those parameters of the query and of a JSON body that are never secret.
func (w *witness) asked() map[string]string {
	var body map[string]any
	if w.route.body == nil || len(w.call.body) > maxJSONBytes || json.Unmarshal(w.call.body, &body) != nil {
		body = nil
	}
	out, query := map[string]string{}, w.req.URL.Query()
	for _, name := range []string{"app", "name", "sha", "ref", "artifact", "promote_from", "role", "step", "to", "addrs", "force", "dry_run", "region"} {
		if value := body[name]; value != nil && value != "" {
			out[name] = starling.AuditText(fmt.Sprint(value))
		} else if query.Has(name) {
			out[name] = starling.AuditText(query.Get(name))
		}
	}
	return out
}

func (w *witness) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *witness) Write(b []byte) (int, error) {
	if w.status >= http.StatusBadRequest && len(w.problem)+len(b) <= maxProblemBytes {
		w.problem = append(w.problem, b...)
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController find the connection.
func (w *witness) Unwrap() http.ResponseWriter { return w.ResponseWriter }
