package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const h2specCases = 146 // in the strict mode of the version in tools/go.mod

// runH2spec runs the named cases, or all, and returns whether each has passed. Names look like "http2/5.1/3".
func runH2spec(t *testing.T, address string, timeoutSeconds int, names ...string) (passed map[string]bool, output string) {
	t.Helper()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	args := append([]string{"--strict", "--host", host, "--port", port, "--timeout", strconv.Itoa(timeoutSeconds)}, names...)
	out, err := exec.CommandContext(t.Context(), os.Getenv("STARLING_TEST_H2SPEC"), args...).CombinedOutput()
	if output = string(out); !strings.Contains(output, "Finished in") { // the exit code is also 1 if a case fails
		t.Fatalf("h2spec: %v\n%s", err, output)
	}
	// Its JUnit report lacks the cases' numbers, and does not escape messages.
	suites := map[string]string{"Generic": "generic", "Hypertext": "http2", "HPACK": "hpack"}
	lines := regexp.MustCompile(`(?m)^(Generic|Hypertext|HPACK)|^ +([\d.]+)\. |(✔ |× | )(\d+): `)
	passed = map[string]bool{}
	var suite, section string
	for _, match := range lines.FindAllStringSubmatch(output, -1) {
		switch {
		case match[1] != "":
			suite = suites[match[1]]
		case match[2] != "":
			section = match[2]
		default:
			passed[suite+"/"+section+"/"+match[4]] = match[3] == "✔ "
		}
	}
	return passed, output
}

func TestH2specPassesAsOnADirectConnection(t *testing.T) {
	testenv.Slow(t)
	if os.Getenv("STARLING_TEST_H2SPEC") == "" {
		t.Skip("STARLING_TEST_H2SPEC is not set: make test-slow")
	}
	app, _ := backendOf(t, func(w http.ResponseWriter, r *http.Request) {
		// An early response would race with the frames under test.
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			fmt.Fprint(w, "a response of more than a few bytes")
		}
	})
	p := start(t) // ends before the app, or it would hold the last request
	p.route(app)
	direct, _ := runH2spec(t, app, 1)
	proxied, _ := runH2spec(t, p.address, 1)
	if len(direct) != h2specCases || len(proxied) != h2specCases {
		t.Fatalf("%d cases ran directly and %d through the proxy, want %d", len(direct), len(proxied), h2specCases)
	}
	var passedDirectly, passedProxied int
	for name := range direct {
		if direct[name] {
			passedDirectly++
		}
		if proxied[name] || direct[name] && repeatH2specCase(t, p.address, name) {
			passedProxied++
		} else {
			t.Logf("%s fails through the proxy", name)
		}
	}
	if t.Logf("of %d cases, %d pass directly and %d through the proxy", h2specCases, passedDirectly, passedProxied); passedDirectly == 0 {
		t.Error("no case has passed")
	}
}

// repeatH2specCase allows for a busy machine, and for cases that race with the response. It fails the test unless the case passes.
func repeatH2specCase(t *testing.T, address, name string) bool {
	t.Helper()
	for timeoutSeconds := 2; !t.Failed(); timeoutSeconds *= 2 {
		t.Logf("repeating %s", name)
		passed, output := runH2spec(t, address, timeoutSeconds, name)
		if passed[name] {
			return true
		}
		if timeoutSeconds >= 16 {
			t.Errorf("%s passes only directly:\n%s", name, output)
		}
	}
	return false
}
