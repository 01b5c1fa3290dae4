package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// requestsOf runs a command against a server that knows only the app blog, and returns what it received.
func requestsOf(t *testing.T, line string) (requests, output string, code int) {
	t.Helper()
	var mu sync.Mutex
	var seen, out strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(io.LimitReader(r.Body, max(r.ContentLength, 0)))
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintln(&seen, r.Method, r.URL, string(body), err)
		if r.URL.Path != "/v1/apps/blog" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, "{}")
	}))
	env := map[string]string{"STARLING_ADDR": server.URL, "STARLING_TOKEN": "test"}
	code = Run(t.Context(), strings.Fields(line), func(name string) string { return env[name] }, Stdio{strings.NewReader("A=b"), &out, &out})
	server.Close()
	return seen.String(), out.String(), code
}

func besideAppFile(t *testing.T, text string) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile(workdir.AppFileName, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const shopFile = "app \"shop\" {\n deploy {}\n}\n"

// In keptNameFile, the name shop means production.
const keptNameFile = "app \"shop\" {\n deploy {}\n environment \"staging\" {}\n environment \"production\" { keep_name = true }\n}\n"

func TestAKeptNameStillMeansItsEnvironment(t *testing.T) {
	besideAppFile(t, keptNameFile)
	for _, line := range []string{"secret set shop KEY", "secret set KEY --env production", "promote staging production", "app environments"} {
		if sent, out, _ := requestsOf(t, line); !strings.Contains(sent, "shop") {
			t.Errorf("%s sent %q: %s", line, sent, out)
		}
	}
}

func TestAppComesFromTheFile(t *testing.T) {
	besideAppFile(t, shopFile)
	for _, line := range []string{
		"deploy shop --ref main", "deploy shop --ref main --env staging", "build shop --ref main", "plan shop", "rollback shop", "logs shop", "why shop",
		"history shop", "history shop --diff d-1 d-2", "promote shop staging production", "run shop -- ls", "run shop -- ls -l", "run shop -- ./x blog",
		"secret set shop KEY", "secret import shop -", "secret list shop", "secret delete shop KEY", "app apply starling.hcl",
		"app show shop", "app releases shop", "app builds shop", "app environments shop", "app endpoints shop", "app restart shop", "app start shop",
		"app quota show shop", "app move shop eu",
	} {
		short := strings.NewReplacer(" shop", "", " starling.hcl", "").Replace(line)
		want, _, wantCode := requestsOf(t, line)
		if got, out, code := requestsOf(t, short); !strings.Contains(want, "shop") || !strings.HasSuffix(got, want) || code != wantCode {
			t.Errorf("%s: exit %d, %ssent:\n%swant exit %d and:\n%s", short, code, out, got, wantCode, want)
		}
	}
	for _, line := range []string{"status", "status --check", "app list", "audit list", "acl check deploy", "promote d-1", "logs blog"} {
		if got, _, _ := requestsOf(t, line); got == "" || strings.Contains(got, "shop") {
			t.Errorf("%s has changed its meaning: %s", line, got)
		}
	}
}

func TestAppIsNotGuessed(t *testing.T) {
	for _, c := range []struct{ file, line, want string }{
		{shopFile, "app stop", "app stop APP"},
		{shopFile, "app delete", "app delete APP"},
		{shopFile, "secret set shop", "missing after the app shop"},
		{shopFile, "promote shop staging", "missing after the app shop"},
		{shopFile, "history --provenance", "a deployment"},
		{shopFile + strings.ReplaceAll(shopFile, "shop", "blog"), "rollback", "several apps"},
		{keptNameFile, "secret set KEY", "--env staging"},
		{keptNameFile, "rollback", "--env staging"},
		{"app {", "rollback", "starling.hcl:1"},
		{"", "rollback", "no app"},
	} {
		besideAppFile(t, c.file)
		if sent, out, code := requestsOf(t, c.line); sent != "" || code != exit.Usage || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit %d, sent %q, want %q in: %s", c.line, code, sent, c.want, out)
		}
	}
}

func TestLogsOfAFamilyKeepsItsExitCode(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/apps/shop/environments", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"app": "shop-staging", "family": "shop", "name": "staging"}]`)
	})
	mux.HandleFunc("/v1/apps", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `[{"name": "blog"}]`) })
	server := httptest.NewServer(mux)
	defer server.Close()
	for name, want := range map[string]string{"shop": "neither an app", "blgo": "did you mean blog?"} {
		if _, errs, code := cli(t, "logs", name, "--addr", server.URL); code != exit.Failed || !strings.Contains(errs, want) {
			t.Errorf("logs %s: exit %d: %s", name, code, errs)
		}
	}
}

func TestOutputWarnsOfUncommittedChanges(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{ID: "d-1"}, 0)
	t.Chdir(t.TempDir())
	const commit = "git add . && git -c user.name=a -c user.email=a@example.com -c commit.gpgSign=false commit -qm x"
	for _, c := range []struct{ script, flag, want string }{
		{"git init -q && echo 1 >page && " + commit, "", ""},
		{`echo 'app "other" {}' >starling.hcl`, "", ""},
		{"echo 2 >page", "", "(page)"},
		{"touch 'z z'", "", "(page and 1 more)"},
		{"true", "--ref=v1", ""},
		{commit, "", ""},
	} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", c.script).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		_, errs, code := cli(t, strings.Fields("deploy web --detach "+c.flag)...)
		if code != 0 || strings.Contains(errs, "uncommitted") != (c.want != "") || !strings.Contains(errs, c.want) {
			t.Errorf("after %q: exit %d: %q", c.script, code, errs)
		}
	}
}
