package worker

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	overGit   = "git://"
	overHTTPS = "https://deploy:hunter2@"
	overSSH   = "ssh://git@"
)

// gitHosts serves a repository over each protocol, and returns the addresses by the start of their URLs.
func gitHosts(t *testing.T, repo *repo, lfsFiles ...string) map[string]string {
	t.Helper()
	if _, err := exec.LookPath("ssh"); err != nil {
		t.Skip("ssh is not installed here: apt-get install openssh-client")
	}
	signer, key := sshKey(t)
	base, keyFile := filepath.Dir(repo.dir), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, key, 0o600); err != nil {
		t.Fatal(err)
	}
	asUser(t, "[lfs \"transfer\"]\nmaxRetries = 1\n[core]\nsshCommand = ssh -F none -oBatchMode=yes -oIdentitiesOnly=yes "+
		"-oIdentityAgent=none -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -i "+keyFile+"\n")
	daemon := serveTCP(t, func(conn *net.TCPConn) {
		socket, err := conn.File()
		if err != nil {
			t.Error(err)
			return
		}
		cmd := exec.Command("git", "daemon", "--inetd", "--export-all", "--log-destination=none", "--base-path="+base)
		cmd.Stdin, cmd.Stdout = socket, socket
		_, _ = cmd.Run(), socket.Close() // it fails if the connection is cut
	})
	return map[string]string{
		overGit: daemon, overSSH: sshHost(t, base, signer.PublicKey(), signer),
		overHTTPS: lfsServer(t, repo, lfsFiles...).Listener.Addr().String(),
	}
}

func hasRetried(out *buildLog) bool {
	return strings.Contains(out.lastLines(searchedLines, searchedBytes), "; retrying in ")
}

// checkOutage checks out from a service that is down until the log reports a retry, and again while it stays down.
func checkOutage(t *testing.T, upstream string, fault linkFault, from func(addr string) source) {
	t.Helper()
	r := newRig(t, SandboxOff)
	c := newCheckout(t, r, source{})
	var gone atomic.Bool
	c.source = from(faultyRelay(t, upstream, fault, func() bool { return gone.Load() || !hasRetried(c.out) }))
	got, err := c.run(t.Context())
	if err != nil || !hasRetried(c.out) {
		t.Fatalf("got %v with the log:\n%s", err, c.out.finish())
	}
	gone.Store(true)
	again := newCheckout(t, r, source{repo: c.repo, id: got.id})
	if _, err := again.run(t.Context()); err != nil || hasRetried(again.out) {
		t.Errorf("from the mirror: got %v with the log:\n%s", err, again.out.finish())
	}
}

func TestGitOutagesAreWaitedOut(t *testing.T) {
	noise := make([]byte, 40_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	repo := newRepo(t)
	repo.commit("f", string(noise))
	hosts := gitHosts(t, repo, "large")
	faults := map[string]linkFault{"reset": resetLink, "closed": cutLink(0), "cut handshake": cutLink(100), "cut pack": cutLink(20_000)}
	for prefix, host := range hosts {
		for name, fault := range faults {
			t.Run(prefix[:3]+" "+name, func(t *testing.T) {
				checkOutage(t, host, fault, func(addr string) source { return source{repo: prefix + addr + "/repo", ref: "main"} })
			})
		}
	}
	for _, status := range []int{http.StatusTooManyRequests, http.StatusBadGateway} {
		srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(srv.Close)
		faults[fmt.Sprint(status)] = func(c *net.TCPConn, _ string) { cutLink(1<<20)(c, srv.Listener.Addr().String()) }
	}
	for _, name := range []string{"reset", "cut handshake", "429", "502"} {
		t.Run("submodule "+name, func(t *testing.T) {
			checkOutage(t, hosts[overHTTPS], faults[name], func(addr string) source {
				app := newRepo(t)
				app.addSubmodule("lib", overHTTPS+addr+"/repo", repo)
				return source{repo: app.dir, id: app.commit("f", "x")}
			})
		})
		t.Run("LFS "+name, func(t *testing.T) {
			needLFS(t)
			checkOutage(t, hosts[overHTTPS], faults[name], func(addr string) source {
				app, config := newRepo(t), "[lfs]\nurl = "+overHTTPS+addr+"/repo/info/lfs\n"
				return source{repo: app.dir, id: app.commit(".gitattributes", lfsAttributes, "a.bin", pointerTo("large"), ".lfsconfig", config)}
			})
		})
	}
}

func TestOnlyTransientGitErrorsAreRetried(t *testing.T) {
	repo := newRepo(t)
	repo.commit("f", "x")
	hosts, r := gitHosts(t, repo), newRig(t, SandboxOff)
	check := func(url, ref string, transient bool) {
		t.Helper()
		c := newCheckout(t, r, source{repo: url, ref: ref})
		if _, err := c.run(t.Context()); err == nil || hasRetried(c.out) != transient {
			t.Errorf("%s at %s: got %v with the log:\n%s", url, ref, err, c.out.finish())
		}
	}
	silent := serveTCP(t, func(c *net.TCPConn) { stallLink(c, "") })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	reserved, err := dialer.DialContext(t.Context(), "tcp", silent) // nothing listens on its local port
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reserved.Close() }()
	for prefix, host := range hosts {
		check(prefix+host+"/other", "main", false)
		check(prefix+host+"/repo", "other", false)
		check(prefix+reserved.LocalAddr().String()+"/repo", "main", true)
	}
	check("https://deploy:wrong@"+hosts[overHTTPS]+"/repo", "main", false)
	check(overHTTPS+strings.Replace(hosts[overHTTPS], "127.0.0.1", "localhost", 1)+"/repo", "main", false) // not in the certificate
	r.worker.mirrors.git.stallTimeout = 50 * time.Millisecond
	for prefix := range hosts {
		check(prefix+silent+"/repo", "main", true)
	}
}

func TestUnknownHostIsNoOutage(t *testing.T) {
	for answer, want := range map[error]bool{nil: true, &net.DNSError{IsTimeout: true}: true, &net.DNSError{IsNotFound: true}: false} {
		g := git{lookupHost: func(context.Context, string) ([]string, error) { return nil, answer }}
		if got := g.isOutage(t.Context(), "fatal: unable to access 'https://git.example/': Could not resolve host: git.example"); got != want {
			t.Errorf("%#v: got %v", answer, got)
		}
	}
}

func TestGitErrorsMaskEncodedLogins(t *testing.T) {
	said := "remote: " + base64.RawStdEncoding.EncodeToString([]byte("deploy:hunter2")) + " hunter2 Bearer from-a-credential-helper"
	if got := mask(said, overHTTPS+"git.example/repo"); got != "remote: *** *** Bearer ***" {
		t.Error(got)
	}
}

func TestLFSServerErrorsMaskOtherLogins(t *testing.T) {
	if got := mask("Server error (*url.Userinfo=&{deploy hunter2 true})", "/repo"); strings.Contains(got, "hunter2") {
		t.Error(got)
	}
}

func TestPinnedImageNeedsNoRegistry(t *testing.T) {
	r, registry, out := newRig(t, SandboxOff), testimage.NewRegistry(t), newBuildLog()
	layers := [][]byte{make([]byte, 1024)}
	pinned := "@" + registry.Push("1", testimage.Image{Layers: layers}, testimage.Image{Arch: "s390x", Layers: layers}).String()
	host := faultyRelay(t, registry.Host, resetLink, func() bool { return !hasRetried(out) })
	pull := func(app starling.App, image string) error {
		job := &rpc.Job{App: app, Secrets: rpc.SecretValues{"LOGIN": []byte(testimage.Credentials)}}
		return r.worker.pull(t.Context(), job, workspace{images: filepath.Join(r.cfg.DataDir, imagesDir, app.Name)}, "build", host+image, "LOGIN", out, func(src *oci.Source) error {
			_, err := src.Import(t.Context(), "", filepath.Join(t.TempDir(), "image"))
			return err
		})
	}
	shop := starling.App{Name: "shop"}
	lostLayers := func() error { return os.RemoveAll(filepath.Join(r.cfg.DataDir, imagesDir, "shop", "build")) }
	if err := errors.Join(pull(shop, "/base"+pinned), lostLayers(), pull(shop, "/base"+pinned)); err != nil {
		t.Fatal(err)
	}
	registry.Inject(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) { w.WriteHeader(http.StatusForbidden) })
	for _, c := range []struct {
		app    starling.App
		image  string
		cached bool
	}{
		{shop, "/base" + pinned, true},
		{shop, "/base:1", false},
		{shop, "/other" + pinned, false},
		{starling.App{Name: "other"}, "/base" + pinned, false},
		{shop, "/base:1" + pinned, true},
		{starling.App{Name: "shop", DeletedAt: time.Now().Add(time.Hour)}, "/base" + pinned, false},
	} {
		if err := pull(c.app, c.image); (err == nil) != c.cached {
			t.Errorf("%s of %s: %v", c.image, c.app.Name, err)
		}
	}
}
