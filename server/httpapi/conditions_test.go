package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (b *backend) SetSecretIf(_ context.Context, actor, app, name string, _ []byte, exists bool) (*starling.SecretStatus, error) {
	_, err := b.propose(actor, raftfsm.TypeSecretSet, raftfsm.SecretSet{App: app, Name: name, Sealed: []byte("sealed"), IfExists: &exists})
	return &starling.SecretStatus{Name: name}, err
}

// askIf sends a request line with lines of headers.
func askIf(t *testing.T, h http.Handler, line, headers string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	body := `{"labels":{"a":"b"}}`
	if strings.HasSuffix(path, "/rules") {
		body = `{"rules":[]}`
	}
	req, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	for header := range strings.Lines(headers) {
		name, value, _ := strings.Cut(header, ":")
		req.Header.Add(name, strings.TrimSpace(value))
	}
	h.ServeHTTP(w, req)
	return w
}

func TestPreconditions(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	h := New(Config{Services: servicesOf(b)})
	try := func(line, headers string, want int) {
		t.Helper()
		_, path, _ := strings.Cut(line, " ")
		if strings.Contains(headers, "TAG") {
			headers = strings.ReplaceAll(headers, "TAG", askIf(t, h, "GET "+path, "").Header().Get("ETag"))
		}
		w := askIf(t, h, line, headers)
		if w.Code != want || want == http.StatusNotModified && w.Body.Len() > 0 {
			t.Errorf("%s with %s: %d, want %d: %.200s", line, headers, w.Code, want, w.Body)
		}
	}
	for _, tc := range []struct {
		headers           string
		get, put, putAnew int
	}{
		{`If-Match: TAG`, 200, 200, 412},
		{`If-Match: *`, 200, 200, 412},
		{`If-Match: "a,b" , ,W/"x",TAG,`, 200, 200, 412},
		{"If-Match: \"x\"\nIf-Match: TAG", 200, 200, 412},
		{`If-Match: W/TAG`, 412, 412, 412},
		{`If-Match: "x", "", "*", "é", 999`, 412, 412, 412},
		{`If-Match:`, 412, 412, 412},
		{`If-Match: 0`, 412, 412, 200},
		{`If-None-Match: *`, 304, 412, 201},
		{`If-None-Match: "x", TAG`, 304, 412, 200},
		{`If-None-Match: W/TAG`, 304, 412, 200},
		{`If-None-Match: "x", "0"`, 200, 200, 200},
		{"If-Match: TAG\nIf-None-Match: TAG", 304, 412, 412},
		{"If-Match: \"x\"\nIf-None-Match: *", 412, 412, 412},
		{"If-Unmodified-Since: Sat, 29 Oct 1994 19:43:31 GMT", 200, 200, 200},
		{`If-Match: *, "1"`, 400, 400, 400},
		{`If-Match: "1" "2"`, 400, 400, 400},
		{`If-None-Match: w/"1"`, 400, 400, 400},
		{`If-None-Match: "1`, 400, 400, 400},
	} {
		for _, path := range []string{"/v1/apps/hello", "/v1/acl/rules"} {
			try("GET "+path, tc.headers, tc.get)
			try("HEAD "+path, tc.headers, tc.get)
			before := b.Leader().Index
			if try("PUT "+path, tc.headers, tc.put); (b.Leader().Index != before) != (tc.put == 200) {
				t.Errorf("PUT %s with %s: the log does not agree with the answer", path, tc.headers)
			}
		}
		try("PUT /v1/apps/a"+starling.DigestOf([]byte(tc.headers)).String()[7:20], strings.ReplaceAll(tc.headers, "TAG", `"1"`), tc.putAnew)
	}

	try("GET /v1/apps/none", "If-Match: *", 404)
	try("GET /v1/deployments/none", `If-Match: "1"`, 404)
	try("GET /v1/apps", "If-Match: *", 200)
	try("GET /v1/apps", `If-Match: "0"`, 412)
	try("GET /v1/apps", `If-None-Match: ""`, 200)
	try("GET /v1/apps", "If-None-Match: *", 304)
	try("GET /v1/events", `If-Match: "1"`, 412)
	try("POST /v1/apps/hello/delete", `If-Match: "1"`, 412)
	try("PUT /v1/apps/hello/quota", "If-None-Match: *", 412)

	const secret = " /v1/apps/hello/secrets/NEW"
	try("PUT"+secret, "If-Match: *", 412)
	try("PUT"+secret, "If-None-Match: *", 200)
	try("PUT"+secret, "If-None-Match: *", 412)
	try("PUT"+secret, `If-Match: "1"`, 412)
	try("PUT"+secret, "If-Match: *", 200)
	try("DELETE"+secret, "If-None-Match: *", 412)
	try("DELETE"+secret, "If-Match: *", 204)
	try("DELETE"+secret, "If-Match: *", 404)
}

// meddler changes an app once at the worst moment: after a condition was evaluated, or when a leader catches up.
type meddler struct {
	*backend
	next *starling.App
}

func (m *meddler) Confirm(ctx context.Context) (err error) {
	if app := m.next; app != nil {
		m.next = nil
		_, err = m.backend.ApplyApp(ctx, "another", *app, nil)
	}
	return err
}

func (m *meddler) ApplyApp(ctx context.Context, actor string, app starling.App, ifRevision *uint64) (*starling.App, error) {
	if err := m.Confirm(ctx); err != nil {
		return nil, err
	}
	return m.backend.ApplyApp(ctx, actor, app, ifRevision)
}

func TestPreconditionsHoldAtTheWrite(t *testing.T) {
	m := &meddler{backend: newBackend("r1")}
	h := New(Config{Services: servicesOf(m)})
	for _, tc := range []struct {
		app, headers string
		want         int
	}{{"a", "If-None-Match: *", 412}, {"a", `If-Match: "x", TAG`, 412}, {"a", "If-Match: *", 200}, {"b", "If-Match: *", 200}} {
		path := "/v1/apps/" + tc.app
		m.next = &starling.App{Name: tc.app}
		w := askIf(t, h, "PUT "+path, strings.ReplaceAll(tc.headers, "TAG", askIf(t, h, "GET "+path, "").Header().Get("ETag")))
		if app, _ := m.App(tc.app); w.Code != tc.want || (app.Labels != nil) != (tc.want == 200) {
			t.Errorf("%s: %d, want %d; labels %v", tc.headers, w.Code, tc.want, app.Labels)
		}
	}
}
