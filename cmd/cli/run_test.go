package cli

import (
	"fmt"
	"io"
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

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

// outputOf returns a command's standard output on a terminal and in a pipe.
func outputOf(t *testing.T, args ...string) (shown, piped string) {
	t.Helper()
	t.Setenv("NO_COLOR", "1")
	person, program := testenv.Terminal(t)
	var pipe strings.Builder
	for _, w := range []io.Writer{program, &pipe} {
		Run(t.Context(), args, os.Getenv, Stdio{strings.NewReader(""), w, io.Discard})
	}
	if err := program.Close(); err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(person) // a terminal ends with EIO
	return string(text), pipe.String()
}

// wantOnlyPiped checks that released texts stay in pipes, and are gone from terminals.
func wantOnlyPiped(t *testing.T, shown, piped string, parts ...string) {
	t.Helper()
	wantParts(t, piped, parts...)
	for _, part := range parts {
		if strings.Contains(shown, part) {
			t.Errorf("a terminal shows %q:\n%s", part, shown)
		}
	}
}
