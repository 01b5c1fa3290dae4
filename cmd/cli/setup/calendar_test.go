//go:build linux

package setup

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig/memnet"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	day   = 24 * time.Hour
	month = 30 * day
	year  = 365 * day
)

// calendar is a cluster of whole agents on virtual time, with the files that `cluster init` and `cluster join` write.
// Months pass only while all agents are stopped, because each of their heartbeats costs real time.
type calendar struct {
	firstNames []string // the first host's --host

	t       *testing.T
	network *memnet.Network
	hosts   []*calendarHost
	api     *client.Client
	web     *http.Transport
	token   string
}

type calendarHost struct {
	Host
	network *memnet.Host
	stop    context.CancelFunc // nil while it is off
	ended   chan error
}

// onCalendar runs a test from the present date on, which is when the CA's ten years begin.
func onCalendar(t *testing.T, test func(*calendar)) {
	today := time.Now()
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		c := &calendar{t: t, network: memnet.New(memnet.Config{BitsPerSecond: 1e9})}
		defer c.stopAll()
		test(c)
	})
}

func (c *calendar) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %v", time.Now().Format(time.DateOnly), err)
	}
}

func (c *calendar) read(file string) []byte {
	c.t.Helper()
	text, err := os.ReadFile(file)
	c.check(err)
	return text
}

func (c *calendar) await(check func() error) {
	c.t.Helper()
	err := check()
	for end := time.Now().Add(3 * time.Minute); err != nil && time.Now().Before(end); err = check() {
		time.Sleep(500 * time.Millisecond)
	}
	c.check(err)
}

func (c *calendar) newHost(name string, roles ...starling.Role) (*calendarHost, *plan) {
	ip := fmt.Sprint("10.0.0.", len(c.hosts)+1)
	h := &calendarHost{network: c.network.Boot(netip.MustParseAddr(ip))}
	h.Host = Host{Name: name, Advertise: ip, Bind: ip, Root: c.t.TempDir(), NoStart: true, Out: io.Discard}
	h.Dial = func(string) enrol.Dial { return node.Embedding{Network: h.network}.DialEnrolment }
	c.check(os.MkdirAll(h.etc(""), 0o755))
	c.hosts = append(c.hosts, h)
	return h, &plan{Roles: roles, Address: ip}
}

// found sets up the first host, and moves its offline folder to the returned path. change may alter its files.
func (c *calendar) found(change func(*plan)) (h *calendarHost, offline string) {
	h, p := c.newHost("first", starling.RoleServer, starling.RoleCache)
	h.DNSNames = c.firstNames
	c.check(h.foundCluster(p, "acme", "main"))
	change(p)
	c.check(h.install(c.t.Context(), p))
	offline = filepath.Join(c.t.TempDir(), "offline")
	c.check(os.Rename(h.offline(""), offline))
	c.start(h)
	c.connect(h)
	c.await(func() error { return c.api.Ready(c.t.Context()) })
	proof := "proof of access"
	c.check(os.WriteFile(filepath.Join(h.path(dataDir), starling.ResetFile), []byte(starling.DigestOf([]byte(proof)).String()), 0o600))
	token, err := c.api.ResetToken(c.t.Context(), proof)
	c.check(err)
	c.token = token.Secret
	c.connect(h)
	_, err = c.api.EnableAudit(c.t.Context(), starling.AuditRetention{})
	c.check(err)
	app := starling.App{Name: "site"}
	app.SetDefaults()
	_, err = c.api.ApplyApp(c.t.Context(), app, nil)
	c.check(err)
	return h, offline
}

// connect points the API's client at a server, whose HTTPS certificate it verifies.
func (c *calendar) connect(server *calendarHost) {
	if c.web != nil {
		c.web.CloseIdleConnections()
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.read(server.etc(caFile)))
	c.web = &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext:     func(ctx context.Context, _, addr string) (net.Conn, error) { return server.network.DialTCP(ctx, addr) },
	}
	var err error
	c.api, err = client.New(client.Config{Addr: "https://" + hostPort(server.Advertise, httpPort), Token: c.token, HTTP: &http.Client{Transport: c.web}})
	c.check(err)
}

func (c *calendar) join(name string, role starling.Role) *calendarHost {
	token, _, err := NewToken(c.t.Context(), c.api, starling.NewJoinToken{Roles: []starling.Role{role}})
	c.check(err)
	return c.joinWith(token, name, role)
}

func (c *calendar) joinWith(token Token, name string, role starling.Role) *calendarHost {
	h, p := c.newHost(name, role)
	c.check(h.redeem(c.t.Context(), token, p))
	c.check(h.install(c.t.Context(), p))
	c.start(h)
	c.awaitAlive(h)
	c.check(os.RemoveAll(h.etc(joinTokenFile)))
	return h
}

var appUsersLine = regexp.MustCompile(`app_users\s*=.*`)

// config reads a host's agent file, changed so that the agent creates no accounts.
func (c *calendar) config(h *calendarHost) *node.Config {
	text := bytes.Replace(appUsersLine.ReplaceAll(c.read(h.etc(agentFile)), nil), []byte("machine {"), []byte("machine {\napp_users = false"), 1)
	conf, err := node.LoadBy(func(string) ([]byte, error) { return text, nil }, []string{h.etc(agentFile)})
	c.check(err)
	conf.Upgrade = nil
	c.check(conf.Finish())
	return conf
}

func (c *calendar) start(hosts ...*calendarHost) {
	for _, h := range hosts {
		conf := c.config(h)
		conf.Embed(node.Embedding{Network: h.network, Program: upgrade.Program{Digest: func() (starling.Digest, error) { return starling.Digest{}, nil }}})
		ctx, stop := context.WithCancel(c.t.Context())
		ended := make(chan error, 1)
		h.stop, h.ended = stop, ended
		log := slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: slog.LevelError})).With("host", h.Name)
		go func() { ended <- node.Run(ctx, conf, log, nil) }()
	}
}

func (c *calendar) stop(hosts ...*calendarHost) {
	var all sync.WaitGroup
	for _, h := range hosts {
		if h.stop != nil {
			all.Go(func() {
				h.stop()
				if err := <-h.ended; err != nil {
					c.t.Errorf("%s: %v", h.Name, err)
				}
				h.stop = nil
			})
		}
	}
	all.Wait()
}

func (c *calendar) stopAll() {
	if c.web != nil {
		c.web.CloseIdleConnections()
	}
	c.stop(c.hosts...)
	time.Sleep(5 * time.Minute) // for the timers of closed connections
}

// after stops all agents, lets time pass, and starts some of them.
func (c *calendar) after(d time.Duration, hosts ...*calendarHost) {
	c.t.Helper()
	c.stopAll()
	time.Sleep(d)
	c.start(hosts...)
	c.awaitAlive(hosts...)
}

// awaitAlive waits until the hosts have reported to the leader, which needs a valid certificate.
func (c *calendar) awaitAlive(hosts ...*calendarHost) {
	c.t.Helper()
	c.await(func() error {
		status, err := c.api.Certificates(c.t.Context())
		for _, h := range hosts {
			select {
			case err := <-h.ended:
				h.stop = nil
				c.check(fmt.Errorf("%s has ended: %w", h.Name, err))
			default:
			}
			if err == nil && !slices.ContainsFunc(status.Holders, func(g starling.Holders) bool { return !g.Away && g.Trust != "" && slices.Contains(g.Names, h.Name) }) {
				err = fmt.Errorf("%s is not among %+v", h.Name, status.Holders)
			}
		}
		return err
	})
}

// awaitRefusal starts a host, and returns the error with which its agent ends.
func (c *calendar) awaitRefusal(h *calendarHost) error {
	c.start(h)
	select {
	case err := <-h.ended:
		h.stop = nil
		return err
	case <-time.After(time.Minute):
		return errors.New("the agent is still running")
	}
}

// push returns a new artifact with a file "version".
func (c *calendar) push(version string) (digest starling.Digest) {
	c.t.Helper()
	dir := c.t.TempDir()
	c.check(os.WriteFile(filepath.Join(dir, "version"), []byte(version), 0o644))
	root, err := os.OpenRoot(dir)
	c.check(err)
	defer root.Close()
	c.await(func() error {
		manifest, err := new(artifact.Packing).Pack(c.t.Context(), root, func(p artifact.Piece) error { return c.api.PutChunk(c.t.Context(), p.Digest, p.Data) })
		if err != nil {
			return err
		}
		encoded, err := manifest.Encode()
		c.check(err)
		record, err := c.api.RegisterArtifact(c.t.Context(), "site", encoded)
		if err == nil {
			digest = record.Digest
		}
		return err
	})
	return digest
}

// deploy deploys a release that is named after the date, and waits until the machines have it.
func (c *calendar) deploy(machines ...*calendarHost) (version string) {
	c.t.Helper()
	version = time.Now().Format(time.DateTime)
	digest := c.push(version)
	var d *starling.Deployment
	c.await(func() (err error) {
		d, err = c.api.Submit(c.t.Context(), starling.Submission{App: "site", Artifact: digest})
		return err
	})
	c.awaitRelease(version, machines...)
	c.await(func() error {
		now, err := c.api.Deployment(c.t.Context(), d.ID)
		if err == nil && now.Phase != starling.PhaseSucceeded {
			err = fmt.Errorf("the deployment is %s: %s", now.Phase, now.Reason)
		}
		return err
	})
	return version
}

func (c *calendar) awaitRelease(version string, machines ...*calendarHost) {
	c.t.Helper()
	for _, h := range machines {
		c.await(func() error {
			have, err := os.ReadFile(filepath.Join(h.path(dataDir), "machine/apps/site/current/version"))
			if err == nil && string(have) != version {
				err = fmt.Errorf("%s has the release of %s", h.Name, have)
			}
			return err
		})
	}
}

// expiryWarnings returns the lines of `starling status` about what expires.
func (c *calendar) expiryWarnings() (lines []string) {
	c.t.Helper()
	c.await(func() error {
		all, err := c.api.Warnings(c.t.Context())
		for _, w := range all {
			if w.Kind == starling.WarningExpiry {
				lines = append(lines, w.Text+": "+w.Hint)
			}
		}
		return err
	})
	return lines
}

func (c *calendar) awaitNoExpiryWarning() {
	c.t.Helper()
	c.await(func() error {
		if lines := c.expiryWarnings(); len(lines) > 0 {
			return fmt.Errorf("warnings: %q", lines)
		}
		return nil
	})
}
