package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// traefikHost is a Traefik on loopback.
type traefikHost struct {
	http, https string         // addresses
	roots       *x509.CertPool // of its ACME server
	log         string         // file
}

func traefikProgram() string { return cmp.Or(os.Getenv("STARLING_TEST_TRAEFIK"), "traefik") }

// client connects only to this Traefik. It uses HTTP/2.
func (h *traefikHost) client() *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: h.roots}, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, h.https)
		},
	}}
}

func (g *productionGuide) freeAddress() string {
	return fmt.Sprint("127.0.0.1:", testenv.FreePort(g.t))
}

// startPebble returns the URL of an ACME server that resolves every name to loopback, and validates it at Traefik.
// It writes its own certificate to dir/pebble.pem, and the root of those that it issues to dir/root.pem.
func (g *productionGuide) startPebble(dir string) string {
	address, management := g.freeAddress(), g.freeAddress()
	_, port, _ := strings.Cut(g.traefik.http, ":")
	config := testenv.WriteFile(g.t, "pebble.json", fmt.Sprintf(`{"pebble": {"listenAddress": %q, "managementListenAddress": %q,
		"httpPort": %s, "certificate": "pebble.pem", "privateKey": "pebble.key"}}`, address, management, port))
	cmd := exec.Command("sh", "-ec", fmt.Sprintf(`
		pebble-challtestsrv -dns01 %[1]s -management %s -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' &
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble \
			-addext subjectAltName=IP:127.0.0.1 -keyout pebble.key -out pebble.pem
		exec pebble -dnsserver %[1]s -config %[3]q`, g.freeAddress(), g.freeAddress(), config))
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}
	startProcessGroup(g.t, cmd, nil, syscall.SIGKILL)
	testenv.Until(g.t, time.Minute, "pebble serves its root", func() bool {
		_, code := sh(g.t, fmt.Sprintf("cd %q && curl -f --noproxy '*' --cacert pebble.pem -o root.pem https://%s/roots/0", dir, management))
		return code == 0 && g.traefik.roots.AppendCertsFromPEM([]byte(textOf(g.t, filepath.Join(dir, "root.pem"))))
	})
	return "https://" + address + "/dir"
}

// startTraefik starts Traefik with the token in the output of `acl token create`. Only addresses differ from the example.
func (g *productionGuide) startTraefik(printed string) {
	dir := g.t.TempDir()
	g.traefik = &traefikHost{http: g.freeAddress(), https: g.freeAddress(), roots: x509.NewCertPool(), log: filepath.Join(dir, "log")}
	config := textOf(g.t, "../examples/traefik/traefik.yml")
	for from, to := range map[string]string{
		"https://acme-v02.api.letsencrypt.org/directory": g.startPebble(dir),

		"//starling.example": "//" + g.subnet + "1",
		"/etc/traefik":       dir,
		`":80"`:              g.traefik.http,
		`":443"`:             g.traefik.https,
	} {
		if !strings.Contains(config, from) {
			g.t.Fatalf("traefik.yml lacks %s, so Traefik might not stay on loopback", from)
		}
		config = strings.ReplaceAll(config, from, to)
	}
	curlrc := fmt.Sprintf("noproxy = *\ncacert = %s/root.pem\nconnect-to = \"shop.example:80:%s\"\nconnect-to = \"shop.example::%s\"\n",
		dir, g.traefik.http, g.traefik.https)
	for name, text := range map[string]string{"traefik.yml": config, "ca.pem": textOf(g.t, g.etc("h1", "ca.pem")), ".curlrc": curlrc, "log": ""} {
		g.ok(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	setenv(g.t, "CURL_HOME", dir)
	program, err := exec.LookPath(traefikProgram())
	g.ok(err)
	cmd := exec.Command("sh", "-ec", "{\n"+g.next("traefik --configFile")+"} 2>&1 | tee log")
	cmd.Dir, cmd.Env = dir, []string{
		"PATH=" + filepath.Dir(program) + ":" + os.Getenv("PATH"), "LEGO_CA_CERTIFICATES=pebble.pem", "TOKEN=" + printedSecret(g.t, printed),
	}
	startProcessGroup(g.t, cmd, nil, syscall.SIGKILL)
}

// interruptServer kills the only server, and starts it again when several of Traefik's polls have failed.
func (g *productionGuide) interruptServer() {
	failedPolls := func() int { return strings.Count(textOf(g.t, g.traefik.log), "cannot fetch configuration") }
	before := failedPolls()
	g.destroyAndWait("h1")
	testenv.Until(g.t, time.Minute, "Traefik misses the server", func() bool { return failedPolls() >= before+3 })
	g.startAgent(g.etc("h1", "agent.hcl"))
	g.shows("3/3", "status", "shop")
}
