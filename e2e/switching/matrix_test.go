package switching

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	binDir = flag.String("switching.bin", "", "`folder` with starling and switching-programs; without it the matrix is skipped")
	only   = flag.String("switching.only", "", "run only the cases whose name matches this `expression`, such as puma-proxy-root")
	keep   = flag.Bool("switching.keep", false, "keep the app files and logs even if all cases pass")
)

// server is a program that testdata/release/start.sh can start.
type server struct {
	name      string
	newCaller func(address string) caller
	check     string // in the health block
	ready     string // replaces check behind the proxy, which holds connections until it passes
	settings  string // in the deploy block
	proxied   string // in the deploy block, with switch = "proxy"
	sockets   bool   // it accepts sockets as in sd_listen_fds(3)
	database  bool   // two releases must not run at once, and confirmed writes must remain
}

const httpCheck = `http = "http://127.0.0.1:$PORT/"`

var servers = []server{
	{name: "gunicorn", newCaller: newHTTPCaller, check: httpCheck, sockets: true},
	{name: "gunicorn-reuse-port", newCaller: newHTTPCaller, check: httpCheck, sockets: true},
	{name: "puma", newCaller: newHTTPCaller, check: httpCheck, sockets: true},
	{name: "nginx", newCaller: newHTTPCaller, check: httpCheck, settings: `stop_signal = "SIGQUIT"`},
	{name: "node-cluster", newCaller: newHTTPCaller, check: httpCheck, sockets: true},
	{
		name: "grpc-go", newCaller: newGRPCCaller, sockets: true,
		check: `exec = ["$PROGRAMS", "grpc-check", "127.0.0.1:$PORT"]`, proxied: `proxy { protocol = "http" }`,
	},
	{name: "websocket", newCaller: newWebSocketCaller, check: httpCheck, sockets: true},
	{
		name: "redis", newCaller: newRedisCaller, database: true,
		check: `tcp = "127.0.0.1:$PORT"`, ready: `exec = ["redis-cli", "-e", "-p", "$PORT", "ping"]`, proxied: "alone = true",
	},
}

const (
	proxy   = "proxy"
	sockets = "sockets"
	unset   = "unset"
)

var methods = []string{proxy, sockets, unset, "stop-first"}

// testCase is one app on its own machine.
type testCase struct {
	server  server
	method  string
	root    bool
	results []result // one for each event that has run
}

func (c *testCase) name() string {
	user := "user"
	if c.root {
		user = "root"
	}
	return c.server.name + "-" + c.method + "-" + user
}

func (c *testCase) appFile(m *machine) string {
	settings, check := []string{c.server.settings}, c.server.check
	if c.method != unset {
		settings = append(settings, fmt.Sprintf("switch = %q", c.method))
	}
	if c.method == proxy {
		settings, check = append(settings, c.server.proxied), cmp.Or(c.server.ready, check)
	}
	if c.method == proxy || c.method == sockets {
		settings = append(settings, `listen_address = "127.0.0.1"`)
	}
	return fmt.Sprintf(`app %q {
  deploy {
    run        = ["./start.sh", %q]
    env        = { METHOD = %q, WORK = %q, PROGRAMS = %q }
    stop_scope = "main"
    drain      = "2s"
    strategy { auto_revert = true }
    %s
    health {
      %s
      interval      = "500ms"
      timeout       = "3s"
      healthy_after = "1s"
      deadline      = "10s"
    }
  }
}
`, c.name(), c.server.name, c.method, m.work, filepath.Join(m.programs, "switching-programs"), strings.Join(settings, "\n    "), check)
}

func selectCases(filter *regexp.Regexp) (cases []*testCase) {
	for _, method := range methods {
		for _, s := range servers {
			for _, root := range []bool{true, false} {
				c := &testCase{server: s, method: method, root: root}
				if (method != sockets || s.sockets) && filter.MatchString(c.name()) {
					cases = append(cases, c)
				}
			}
		}
	}
	return cases
}

func TestMatrix(t *testing.T) {
	if *binDir == "" {
		t.Skip("run it with `make test-switching`")
	}
	if os.Geteuid() != 0 {
		t.Fatal("the matrix needs root: it runs agents as root and as nobody")
	}
	filter, err := regexp.Compile(*only)
	if err != nil {
		t.Fatal(err)
	}
	cases := selectCases(filter)
	if len(cases) == 0 {
		t.Fatalf("no case matches %q", *only)
	}
	programs := installPrograms(t)
	t.Cleanup(func() { fmt.Print(table(cases)) })
	for i, c := range cases {
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			runEvents(t, c, startMachine(t, c, programs, i))
		})
	}
}
