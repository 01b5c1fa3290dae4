package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	commands "github.com/starlingdeploy/starling/cmd/cli"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Documented exit codes and file names. They are repeated here so that a change to one fails these tests.
const (
	exitFailed      = 1
	exitChange      = 1
	exitUsage       = 2
	exitRefused     = 4
	exitTaken       = 5
	exitInterrupted = 130

	usualAgentFile = "/etc/starling/agent.hcl"
	caFile         = "ca.pem"
	certFile       = "node.pem"
	keyFile        = "node-key.pem"
	httpFile       = "http.pem"
	httpKeyFile    = "http-key.pem"
	enrolFile      = "enrol.pem"
	enrolKeyFile   = "enrol-key.pem"
	renewFile      = "renew.pem"
	renewKeyFile   = "renew-key.pem"
)

// TestMain runs the test binary as the starling program when it is started as one.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "starling" || len(os.Args) > 1 && (os.Args[1] == "agent" || os.Args[1] == node.KeeperCommand) {
		commands.Main("")
	}
	// This process hosts the agents of several clusters. With one thread per core, one busy agent would stall all of them.
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), 16))
	os.Exit(m.Run())
}

// variables holds the environment variables of each running test, by the test's name.
var variables = struct {
	sync.Mutex
	ofTest map[string][]string
}{ofTest: map[string][]string{}}

// setenv is t.Setenv for parallel tests. It affects the commands of this test and of its subtests.
func setenv(t *testing.T, name, value string) {
	variables.Lock()
	defer variables.Unlock()
	variables.ofTest[t.Name()] = append(variables.ofTest[t.Name()], name+"="+value)
	t.Cleanup(func() {
		variables.Lock()
		defer variables.Unlock()
		delete(variables.ofTest, t.Name())
	})
}

// environ returns the environment for a test's commands; later entries take precedence.
// It hides the cluster and the session of whoever runs the tests.
func environ(t *testing.T) []string {
	env := append(os.Environ(), "STARLING_ADDR=", "STARLING_TOKEN=", "STARLING_CACERT=", "STARLING_CREDENTIALS="+os.DevNull+"/none")
	env = append(env, "STARLING_PUSH_CACHE_SIZE=0")
	variables.Lock()
	defer variables.Unlock()
	parts := strings.Split(t.Name(), "/")
	for i := range parts {
		env = append(env, variables.ofTest[strings.Join(parts[:i+1], "/")]...)
	}
	return env
}

func lookup(env []string) func(string) string {
	return func(name string) (value string) {
		for _, entry := range env {
			if v, ok := strings.CutPrefix(entry, name+"="); ok {
				value = v
			}
		}
		return value
	}
}

// execute runs a command line in this process. A non-zero exit code is an error.
func execute(t *testing.T, in string, stdout, stderr io.Writer, args ...string) error {
	if code := commands.Run(t.Context(), args, lookup(environ(t)), commands.Stdio{In: strings.NewReader(in), Out: stdout, Err: stderr}); code != 0 {
		return fmt.Errorf("starling %s: exit %d", strings.Join(args, " "), code)
	}
	return nil
}

// cli runs a command line in this process and returns its output and exit code.
func cli(t *testing.T, args ...string) (stdout, stderr string, code int) {
	return cliWith(t, environ(t), args...)
}

func cliWith(t *testing.T, env []string, args ...string) (stdout, stderr string, code int) {
	var out, errs lockedBuffer
	code = commands.Run(t.Context(), args, lookup(env), commands.Stdio{In: strings.NewReader(""), Out: &out, Err: &errs})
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

// withInput runs a command that reads standard input, and returns all its output.
func withInput(t *testing.T, in string, args ...string) (string, error) {
	var out lockedBuffer
	err := execute(t, in, &out, &out, args...)
	return out.String(), err
}

// push runs `artifact push` at the server of api. env is added to the test's environment.
func push(t *testing.T, api *client.Client, app, dir string, env ...string) (*starling.Artifact, error) {
	out, errs, code := cliWith(t, append(environ(t), env...), "artifact", "push", dir, "--app", app, "--json", "--addr", strings.Join(api.Origins(), ","))
	if code != 0 {
		return nil, fmt.Errorf("artifact push: exit %d: %s", code, errs)
	}
	record := new(starling.Artifact)
	return record, json.Unmarshal([]byte(out), record)
}

func newGossipKey(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(mustCLI(t, "operator", "gossip", "keyring", "generate"))
}

// get returns the body at a URL, or the error's text. It closes the connection, which a release would otherwise drain.
func get(ctx context.Context, url string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	req.Close = true
	res, err := (&http.Client{Timeout: 5 * time.Second}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(body))
}
