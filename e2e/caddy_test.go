package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// caddyOptions keep Caddy on loopback, without ACME, and out of the host's trust store.
const caddyOptions = `{
	admin off
	local_certs
	skip_install_trust
	auto_https disable_redirects
	default_bind 127.0.0.1
	https_port %d
}
`

// startCaddy returns a transport that connects only to this Caddy, and trusts only its CA.
func startCaddy(t *testing.T, sites string) *http.Transport {
	t.Helper()
	program, err := exec.LookPath("caddy")
	if err != nil {
		if program, err = exec.LookPath("../bin/caddy"); err != nil {
			t.Skip("caddy is missing: make test-slow gets it")
		}
	}
	home, port := t.TempDir(), testenv.FreePort(t)
	var log lockedBuffer
	cmd := exec.CommandContext(t.Context(), program, "run", "--adapter", "caddyfile", "--config", "-")
	cmd.Env = []string{"HOME=" + home, "XDG_DATA_HOME=" + home}
	cmd.Stdin, cmd.Stderr = strings.NewReader(fmt.Sprintf(caddyOptions, port)+sites), &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Wait(); t.Failed() {
			t.Logf("caddy: %v\n%s", err, log.String())
		}
	})
	roots := x509.NewCertPool()
	testenv.Until(t, time.Minute, "Caddy has a CA", func() bool {
		root, err := os.ReadFile(filepath.Join(home, "caddy/pki/authorities/local/root.crt"))
		return err == nil && roots.AppendCertsFromPEM(root)
	})
	return &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", port))
		},
	}
}

// postThroughCaddy sends a request that cannot be repeated, with forwarding headers that the app must not see. It
// returns the deployment that answered.
func postThroughCaddy(transport *http.Transport, url, want string) (string, error) {
	req, err := http.NewRequest(http.MethodPost, url, io.MultiReader(strings.NewReader("x")))
	if err != nil {
		return "", err
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-Proto", "X-Real-IP"} {
		req.Header.Set(name, "from-client")
	}
	res, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && string(body) != want {
		err = fmt.Errorf("%s: got %q, want %q", res.Status, body, want)
	}
	return res.Header.Get("Deployment"), err
}

func TestTLSGuideLosesNoRequestInADeployment(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const section = "Caddy on one machine"
	port, dir := testenv.FreePort(t), t.TempDir()
	caddy := startCaddy(t, guideBlock(t, "tls.md", section, "caddyfile", port))
	url, want, _ := strings.Cut(strings.TrimPrefix(guideBlock(t, "tls.md", section, "console", port), "$ curl "), "\n")
	apps, err := appfile.Parse("starling.hcl", []byte("app \"shop\" {\n"+guideBlock(t, "tls.md", section, "hcl", port)+"}\n"))
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(dir, "server"), "./testdata/headers").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	c.apply(c.apis["r1"], apps[0])
	first := c.deployWithPage("shop", dir, "one")
	c.eventually(time.Minute, func() error { _, err := postThroughCaddy(caddy, url, want); return err })

	var load sync.WaitGroup
	var done atomic.Bool
	var count atomic.Int64
	var last [3]atomic.Value // the deployment that answered each client
	defer load.Wait()
	defer done.Store(true)
	for i := range last {
		transport := caddy.Clone()
		transport.DisableKeepAlives, transport.ForceAttemptHTTP2 = i == 1, i == 2
		load.Go(func() {
			for ; !done.Load(); time.Sleep(10 * time.Millisecond) {
				id, err := postThroughCaddy(transport, url, want)
				if err != nil {
					t.Errorf("client %d: %v", i, err)
				}
				last[i].Store(id)
				count.Add(1)
			}
		})
	}
	allReach := func(id string) {
		for i := range last {
			testenv.Until(t, time.Minute, "each client reaches "+id, func() bool { return last[i].Load() == id })
		}
	}
	allReach(first)
	allReach(c.deployWithPage("shop", dir, "two"))
	t.Logf("%d requests", count.Load())
}
