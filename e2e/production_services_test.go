package e2e

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// privateGitHost serves one repository over HTTPS to clients with its token, and announces pushes as GitHub does.
type privateGitHost struct {
	address, dir, token string
	ca                  string // file with its certificate

	hookURL, hookSecret, hookCA string
}

func startPrivateGitHost(t *testing.T) *privateGitHost {
	git, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	const tokenUser = "gitlab+deploy-token-7"
	root := t.TempDir()
	h := &privateGitHost{dir: filepath.Join(root, "shop.git"), token: rand.Text()}
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != tokenUser || password != h.token {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	h.ca = testenv.WriteFile(t, "git.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	h.address = server.Listener.Addr().String()
	setenv(t, "GIT_USER", tokenUser)
	setenv(t, "GIT_TOKEN", h.token)
	setenv(t, "GIT_CONFIG_GLOBAL", testenv.WriteFile(t, "gitconfig", "[user]\nname = Ada\nemail = ada@example.com\n"))
	return h
}

// printedSecret finds the secret in the output of a command that creates a token or a webhook.
func printedSecret(t *testing.T, printed string) string {
	t.Helper()
	found := regexp.MustCompile(`(?im)secret.*\s(\S{30,})$`).FindStringSubmatch(printed)
	if found == nil {
		t.Fatalf("no secret in %q", printed)
	}
	return found[1]
}

// setWebhook takes the URL and the secret from the output of `webhook create`.
func (h *privateGitHost) setWebhook(t *testing.T, printed, ca string) {
	h.hookURL, h.hookSecret, h.hookCA = regexp.MustCompile(`https://\S+`).FindString(printed), printedSecret(t, printed), ca
}

// announce sends a push event, and returns the ID of its deployment.
func (h *privateGitHost) announce(t *testing.T, before, after string) string {
	t.Helper()
	const event = `{"ref": "refs/heads/main", "before": %q, "after": %q, "repository": {"default_branch": "main", "clone_url": "https://%s/shop.git"}}`
	body, mac := fmt.Sprintf(event, before, after, h.address), hmac.New(sha256.New, []byte(h.hookSecret))
	mac.Write([]byte(body))
	out, err := exec.CommandContext(t.Context(), "curl", "-sS", "--noproxy", "*", "--cacert", h.hookCA, h.hookURL, "-d", body,
		"-H", "Content-Type: application/json", "-H", "X-GitHub-Event: push",
		"-H", fmt.Sprintf("X-Hub-Signature-256: sha256=%x", mac.Sum(nil))).CombinedOutput()
	var outcome starling.PushOutcome
	if err = errors.Join(err, json.Unmarshal(out, &outcome)); err != nil || len(outcome.Deployments) != 1 {
		t.Fatalf("webhook: %v: %s", err, out)
	}
	return outcome.Deployments[0].ID
}

// startPostgres returns the address of a server that requires passwords. The test's commands administer it through its socket.
func startPostgres(t *testing.T) string {
	const nobody = 65534
	dir, err := os.MkdirTemp("", "postgres") // other users cannot enter t.TempDir
	if err = errors.Join(err, os.Chown(dir, nobody, nobody)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	port := fmt.Sprint(testenv.FreePort(t))
	for name, value := range map[string]string{"PGHOST": dir, "PGPORT": port, "PGUSER": "postgres"} {
		setenv(t, name, value)
	}
	cmd := exec.Command("sh", "-ec", `bin=$(ls -dv /usr/lib/postgresql/*/bin | tail -n 1)
		$bin/initdb --no-sync --no-locale --username postgres --auth-local trust --auth-host scram-sha-256 data
		exec $bin/postgres -D data -F -h 127.0.0.1 -k "$PGHOST"`)
	cmd.Dir, cmd.Env = dir, environ(t)
	startProcessGroup(t, cmd, &syscall.Credential{Uid: nobody, Gid: nobody}, syscall.SIGINT)
	testenv.Until(t, 2*time.Minute, "PostgreSQL is ready", func() bool {
		_, code := sh(t, "pg_isready")
		return code == 0
	})
	return "127.0.0.1:" + port
}

// startProcessGroup runs a command and its children until the test ends.
func startProcessGroup(t *testing.T, cmd *exec.Cmd, user *syscall.Credential, stop syscall.Signal) {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, 10*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: user}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(syscall.Kill(-cmd.Process.Pid, stop), cmd.Wait()); t.Failed() {
			t.Logf("%s ended with %v:\n%s", cmd, err, &out)
		}
	})
}

// mountReadOnly makes a directory read-only until repair is called or the test ends.
func mountReadOnly(t *testing.T, dir string) (repair func()) {
	if out, code := sh(t, `mount --bind -o ro "$DIR" "$DIR"`, "DIR="+dir); code != 0 {
		t.Fatal(out)
	}
	repair = sync.OnceFunc(func() {
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Cleanup(repair)
	return repair
}
