package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRollbackFlagsWithAnOlderServer(t *testing.T) {
	var submitted atomic.Int32
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/apps/shop/rollback", func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil || strings.Contains(string(body), "at_once") {
			http.Error(w, `{"field":"at_once"}`, http.StatusBadRequest)
			return
		}
		submitted.Add(1)
		_, _ = io.WriteString(w, `{"id":"d-1"}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	env := map[string]string{"STARLING_ADDR": server.URL, "STARLING_TOKEN": "test"}
	for flag, want := range map[string]struct{ exit, submitted int }{"--dry-run": {exitFailed, 0}, "--at-once": {0, 1}} {
		var out strings.Builder
		exit := Run(t.Context(), []string{"rollback", "shop", "--detach", flag}, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, &out})
		if n := int(submitted.Swap(0)); exit != want.exit || n != want.submitted || !strings.Contains(out.String(), "too old") {
			t.Errorf("%s: exit %d, %d rollbacks: %s", flag, exit, n, &out)
		}
	}
}
