package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// cli runs one command line with the variables that the test has set, and returns its output and exit code.
func cli(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs strings.Builder
	code = Run(t.Context(), args, os.Getenv, Stdio{strings.NewReader(""), &out, &errs})
	return out.String(), errs.String(), code
}

func mustCLI(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, code := cli(t, args...)
	if code != 0 {
		t.Fatalf("starling %s: exit %d: %s", strings.Join(args, " "), code, errs)
	}
	return out
}

func TestRunUsesOnlyTheGivenEnvironment(t *testing.T) {
	t.Setenv("STARLING_ADDR", testenv.ClosingServer(t))
	t.Setenv("STARLING_TOKEN", "of-the-process")
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `[{"name": %q}]`, r.Header.Get("Authorization"))
	}))
	defer srv.Close()
	env := map[string]string{"STARLING_ADDR": srv.URL, "STARLING_TOKEN": "of-the-call"}
	for line, want := range map[string]string{"app list --json": "Bearer of-the-call", "app list --help": `(default "` + srv.URL + `")`} {
		var out strings.Builder
		code := Run(t.Context(), strings.Fields(line), func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, &out})
		if code != 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit %d, want %q in: %s", line, code, want, &out)
		}
	}
}
