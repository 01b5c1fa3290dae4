package httpapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// fakeAuditor keeps notes, and has no trail.
type fakeAuditor struct {
	noting sync.Mutex
	notes  []starling.AuditEntry
}

func (f *fakeAuditor) NoteAudit(_ context.Context, e starling.AuditEntry) {
	f.noting.Lock()
	defer f.noting.Unlock()
	f.notes = append(f.notes, e)
}

func (*fakeAuditor) AuditStatus() starling.AuditStatus { return starling.AuditStatus{} }

func (*fakeAuditor) EnableAudit(context.Context, string, starling.AuditRetention) error {
	return starling.ErrNoAudit
}

func (*fakeAuditor) AuditEntries(context.Context, starling.AuditFilter) ([]starling.AuditEntry, error) {
	return nil, starling.ErrNoAudit
}

func (*fakeAuditor) ExportAudit(context.Context, bool) (func(io.Writer) error, error) {
	return nil, starling.ErrNoAudit
}

func (*fakeAuditor) CreateAuditStream(context.Context, string, starling.NewAuditStream) (*starling.AuditStreamStatus, error) {
	return nil, starling.ErrNoAudit
}

func (*fakeAuditor) DeleteAuditStream(context.Context, string, string) error {
	return starling.ErrNoAudit
}

// The routes are those that the API describes, so one that is added is walked too.
func TestEveryRouteIsWitnessed(t *testing.T) {
	t.Parallel()
	b := newBackend("r1")
	h := New(Config{Services: servicesOf(b), ACLEnabled: true})
	ask := func(method, path, secret string) *httptest.ResponseRecorder {
		b.notes = nil
		req, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(`{"name":"x"}`)), httptest.NewRecorder()
		req.Header.Set("Authorization", "Bearer "+secret)
		h.ServeHTTP(w, req)
		return w
	}
	var doc struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	if err := json.Unmarshal(ask("GET", "/openapi.json", "").Body.Bytes(), &doc); err != nil || len(doc.Paths) < 50 {
		t.Fatal(len(doc.Paths), err)
	}
	callers := []*starling.IssuedToken{{}}
	for _, role := range []starling.ACLRole{starling.ACLViewer, starling.ACLOperator} {
		k, err := b.CreateToken(t.Context(), "test", starling.NewToken{Name: string(role), Role: role})
		if err != nil {
			t.Fatal(err)
		}
		callers = append(callers, k)
	}
	onlyReads, parameter := map[string]bool{"plan-app": true, "check-app": true, "check-rights": true, "sign-in-by-browser": true, "sign-in-by-device": true, "open-session": true}, regexp.MustCompile(`\{\w+\}`)
	for pattern, ops := range doc.Paths {
		for method, op := range ops {
			method, path := strings.ToUpper(method), parameter.ReplaceAllString(pattern, "none")
			for _, k := range callers {
				if method == http.MethodGet && k.ID != "" {
					continue // some never end
				}
				status := ask(method, path, k.Secret).Code
				if status != http.StatusUnauthorized && status != http.StatusForbidden && (method == http.MethodGet || onlyReads[op.OperationID]) {
					continue
				}
				if len(b.notes) == 0 {
					t.Errorf("%s by %q: %d, and no entry", op.OperationID, k.Name, status)
					continue
				}
				e := b.notes[len(b.notes)-1]
				if e.Action != op.OperationID || e.Status != status || e.Token != k.ID || e.Addr == "" || e.Request != method+" "+path || (e.Reason != "") != (status >= 400) {
					t.Errorf("%s by %q: %d, and %+v", op.OperationID, k.Name, status, e)
				}
				if ahead := k.Role == starling.ACLOperator && strings.HasPrefix(path, "/v1/operator/"); ahead != (b.notes[0].Outcome == starling.AuditBegun) {
					t.Errorf("%s by %q begins with %+v", op.OperationID, k.Name, b.notes[0])
				}
			}
		}
	}
	session := &starling.Token{ID: "t-1", Person: &starling.Person{Name: "ann"}}
	if c := callerOf(httptest.NewRequestWithContext(t.Context(), "GET", "/", nil), session); c.Person != "ann" || c.Token != "t-1" {
		t.Errorf("a session is %+v", c)
	}
}
