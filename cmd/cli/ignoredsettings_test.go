package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestIgnoredSettingsAreReportedOnStderr(t *testing.T) {
	t.Chdir(t.TempDir())
	file := testenv.WriteFile(t, "web.hcl", "app \"web\" {\ndeploy {\nkeep = 0\nstrategy { bake = \"1m\" }\n}\n}\n")
	addr, _ := planServer(t, false)
	noPlans := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/plan") { // as when a secret is not set yet
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		body := `{"name": "web", "revision": 7}`
		if strings.HasSuffix(r.URL.Path, "/environments") {
			body = "[]"
		}
		if _, err := w.Write([]byte(body)); err != nil {
			t.Error(err)
		}
	}))
	defer noPlans.Close()
	for _, args := range [][]string{
		{"app", "apply", file, "--addr", addr},
		{"app", "apply", file, "--addr", noPlans.URL},
		{"plan", "web", "--file", file, "--addr", addr},
		{"plan", "web", "--file", file, "--addr", addr, "--json"},
	} {
		out, errs, code := cli(t, args...)
		if code != 0 || strings.Contains(out, "no effect") || strings.Count(errs, "no effect") != 2 {
			t.Errorf("%q: exit %d\nstdout: %s\nstderr: %s", args, code, out, errs)
		}
	}
}
