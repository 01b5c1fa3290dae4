package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const appliedShop = "app \"shop\" {\n deploy { run = [\"./web\"] }\n environment \"staging\" {}\n environment \"production\" { keep_name = true }\n}\n"

// changesOf runs a command against a server that has appliedShop, and lists what it changes there.
func changesOf(t *testing.T, line string, stdio Stdio, mayApply bool) (changes string, code int) {
	t.Helper()
	apps, err := workdir.ParseApps(t.Context(), workdir.AppFileName, []byte(appliedShop))
	if err != nil {
		t.Fatal(err)
	}
	for i := range apps {
		apps[i].Revision = 7
	}
	var mu sync.Mutex
	var seen []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		var answer any = struct{}{}
		switch route := r.Method + " " + r.URL.Path; {
		case route == "GET /v1/apps/shop":
			answer = apps[1]
		case route == "GET /v1/apps":
			answer = apps
		case route == "POST /v1/deployments":
			seen, answer = append(seen, "submit"), starling.Deployment{ID: "d-1", Promotion: &starling.Promotion{}}
		case r.Method == http.MethodGet, strings.HasSuffix(route, "/plan"):
			w.WriteHeader(http.StatusNotFound)
		case !mayApply:
			w.WriteHeader(http.StatusForbidden)
		default:
			seen, answer = append(seen, "apply"), apps[1]
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	env := map[string]string{"STARLING_ADDR": server.URL, "STARLING_TOKEN": "test"}
	code = Run(t.Context(), strings.Fields(line+" --detach"), func(name string) string { return env[name] }, stdio)
	server.Close()
	return strings.Join(seen, " "), code
}

func TestAScriptDoesNotDeployWithStaleSettings(t *testing.T) {
	changed := strings.Replace(appliedShop, "./web", "./server", 1)
	for _, command := range []string{"deploy shop --ref main", "promote shop staging production"} {
		for _, c := range []struct {
			file, flags   string
			mayApply      bool
			changes, says string
		}{
			{appliedShop, "", true, "submit", "d-1"},
			{appliedShop, "--apply", true, "submit", "d-1"},
			{changed, "", true, "", "./server"},
			{changed, "--json", true, "", "--no-apply"},
			{changed, "--apply", true, "apply submit", "./server"},
			{changed, "--apply", false, "", "app shop"},
			{changed, "--no-apply", true, "submit", "d-1"},
			{changed, "--apply --no-apply", true, "", "together"},
			{"app {", "", true, "", "correct the file"},
			{"app {", "--no-apply", true, "submit", "d-1"},
			{"app \"blog\" {\n deploy {}\n}\n", "", true, "submit", "d-1"},
			{"app \"blog\" {\n deploy {}\n}\n", "--apply", true, "", "with app shop"},
		} {
			besideAppFile(t, c.file)
			var out strings.Builder
			changes, code := changesOf(t, command+" "+c.flags, Stdio{strings.NewReader("y\n"), &out, &out}, c.mayApply)
			if changes != c.changes || (code == 0) != (changes != "") || !strings.Contains(out.String(), c.says) {
				t.Errorf("%s %s beside %q: %q, exit %d: %s", command, c.flags, c.file, changes, code, &out)
			}
		}
	}
}

func TestAPersonChoosesWhatToDoWithAChangedFile(t *testing.T) {
	besideAppFile(t, strings.Replace(appliedShop, "./web", "./server", 1))
	for answer, want := range map[string]string{"y": "apply submit", "No": "submit", "": "", "what": ""} {
		person, terminal := testenv.Terminal(t)
		if _, err := person.WriteString(answer + "\n"); err != nil {
			t.Fatal(err)
		}
		if changes, _ := changesOf(t, "promote shop staging production", Stdio{terminal, io.Discard, terminal}, true); changes != want {
			t.Errorf("the answer %q causes %q, want %q", answer, changes, want)
		}
	}
}
