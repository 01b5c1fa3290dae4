package e2e

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// operatorDesk is the folder in which an operator runs the commands of docs/certificates.md.
type operatorDesk struct {
	*certWorld
	dir    string
	manual *manual
}

func (d *operatorDesk) open(section string) { d.manual = readManualOf(d.t, "certificates.md", section) }

func (d *operatorDesk) names(timeout string) []string {
	flags := " --timeout=" + timeout + " --addr=http://" + d.w.Procs[0].HTTP + " " + d.dir + "/"
	return []string{
		"--region us-east", "--region r1", "-dir ", "-dir " + d.dir + "/", " us-east/", " " + d.dir + "/us-east/",
		"trusted ", "trusted" + flags, "signed ", "signed" + flags,
	}
}

func (d *operatorDesk) do(command string) string {
	d.t.Helper()
	return d.manual.run(command, d.names(certPatience.String())...)
}

// holdsUp expects a wait to fail, and to say why.
func (d *operatorDesk) holdsUp(command, why string) {
	d.t.Helper()
	d.prints(func() string {
		out, errs, code := d.manual.try(command, d.names("0")...)
		return fmt.Sprint("exit ", code, ": ", out, errs)
	}, "exit 1", "not safe yet", why)
}

func (d *operatorDesk) hand(to []*devcluster.Proc, folder string, files ...string) {
	for _, p := range to {
		for _, file := range files {
			d.put(p, file, d.read(d.dir, folder, file))
		}
	}
}

// hasTrust waits until a machine's ca.pem is that of a folder.
func (d *operatorDesk) hasTrust(p *devcluster.Proc, folder string) {
	d.t.Helper()
	d.eventually(certPatience, func() error {
		if !bytes.Equal(d.get(p, "data/"+caFile), d.read(d.dir, folder, caFile)) {
			return fmt.Errorf("%s has not the %s of %s", p.Name, caFile, folder)
		}
		return nil
	})
}

func (d *operatorDesk) haveRelease(version string, machines ...*devcluster.Proc) {
	d.t.Helper()
	for _, p := range machines {
		d.prints(func() string { return p.Name + " has " + current(p, "shop") }, " has "+version)
	}
}

func TestRotationsByTheManual(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := &operatorDesk{certWorld: newCertWorld(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Workers: 1, Machines: 3, Enrol: true}), dir: t.TempDir()}
	servers, members, machines := d.w.Procs[:3], d.w.Procs[:5], d.w.Procs[5:]
	worker, stays, away, late := members[4], machines[0], machines[1], machines[2]
	ca := filepath.Join(d.dir, "ca")
	mustCLI(t, "tls", "ca", "create", "--dir", ca)
	mustCLI(t, "tls", "ca", "enrol", "--ca-dir", ca, "--dir", filepath.Join(d.dir, "us-east"), "--region", "r1")
	for _, p := range members {
		mustCLI(t, "tls", "cert", "create", "--ca-dir", ca, "--dir", filepath.Join(d.dir, p.Name), "--region", "r1", "--name", p.Name, "--role", string(p.Role))
		d.hand([]*devcluster.Proc{p}, p.Name, caFile, certFile, keyFile)
	}
	d.hand(servers[2:], servers[2].Name, httpFile, httpKeyFile)
	d.useHTTPS(servers[2])

	d.open("Renewal")
	d.do("starling tls ca renewal --ca-dir ca --dir us-east --region us-east")
	d.hand(servers, "us-east", enrolFile, enrolKeyFile, renewFile, renewKeyFile)
	for _, p := range members {
		if slices.Contains(servers, p) {
			d.useRenewal(p)
		}
		d.run(p)
	}
	api := d.client(servers[0])
	var token *starling.IssuedJoinToken
	d.eventually(certPatience, func() (err error) {
		token, err = api.CreateJoinToken(t.Context(), starling.NewJoinToken{Uses: 3, Tags: map[string]string{"role": "web"}})
		return err
	})
	byHand := regexp.MustCompile(`(?m)^(tls|gossip) \{[^}]*\}`)
	for _, p := range machines {
		d.put(p, "join-token", []byte(token.Text))
		d.put(p, "agent.hcl", append(byHand.ReplaceAll(d.get(p, "agent.hcl"), nil), "join_token_file = \"join-token\"\n"...))
	}
	d.run(stays)
	d.run(away)
	d.do("starling tls wait signed us-east/renew.pem")
	d.prints(func() string { return fmt.Sprint(api.Certificates(t.Context())) }, "enrolled_machine false 2", "cache_or_worker false 2")
	repo := newRepo(t)
	d.apply(api, repo.app("shop", func(a *starling.App) { a.Deploy.Health = nil }))
	d.deploy(api, "shop", repo.commit(release("v1", true)), starling.PhaseSucceeded)
	d.end(away.Name)
	d.put(away, "join-token", nil)

	d.open("Replace an authority")
	d.do("starling tls ca enrol --ca-dir ca --dir us-east-2 --region us-east")
	d.holdsUp("starling tls wait signed us-east-2/enrol.pem", "still signed by")
	d.hand(servers, "us-east-2", enrolFile, enrolKeyFile)
	if out := d.do("starling tls wait signed us-east-2/enrol.pem"); !strings.Contains(out, away.Name+" (away): will update") {
		t.Errorf("no word of the machine that is away: %s", out)
	}
	d.prints(func() string { return string(d.get(stays, "data/machine.pem")) }, string(d.read(d.dir, "us-east-2", enrolFile)))
	d.do("starling tls ca revoke --ca-dir ca us-east/enrol.pem")
	d.hand(members, "ca", caFile)
	d.do("starling tls wait trusted ca/ca.pem")
	d.hasTrust(stays, "ca")

	d.open("Replace the CA")
	d.do("starling tls ca rotate --ca-dir ca --dir ca-2")
	d.holdsUp("starling tls wait trusted ca-2/ca.pem", worker.Name+": another ca.pem")
	d.hand(members, "ca-2", caFile)
	d.do("starling tls wait trusted ca-2/ca.pem")
	awaitRoute := d.restartTraefik(servers[2], d.read(d.dir, "ca-2", caFile))
	d.do("starling tls ca enrol --ca-dir ca-2 --dir us-east-3 --region us-east")
	d.do("starling tls ca renewal --ca-dir ca-2 --dir us-east-3 --region us-east")
	d.holdsUp("starling tls wait signed ca-2/ca.pem", "under CA")
	d.hand(servers, "us-east-3", enrolFile, enrolKeyFile, renewFile, renewKeyFile)
	d.do("starling tls wait signed ca-2/ca.pem")
	d.do("starling tls ca retire --ca-dir ca-2")
	d.hand(members, "ca-2", caFile)
	d.do("starling tls wait trusted ca-2/ca.pem")
	d.served(servers[2], d.read(d.dir, "ca-2", caFile), func(*x509.Certificate) bool { return true })

	d.end(worker.Name)
	d.run(worker) // its node.pem is of the retired CA
	d.run(away)   // it has missed everything, and has no token
	d.run(late)   // its token names the retired CA, under which v1 was signed
	d.haveRelease("v1", late)
	for _, p := range machines {
		d.hasTrust(p, "ca-2")
	}
	d.deploy(api, "shop", repo.commit(release("v2", true)), starling.PhaseSucceeded)
	d.haveRelease("v2", machines...)

	d.end(servers[2].Name) // so that Traefik cannot use a connection from before the rotation
	d.run(servers[2])
	d.eventually(certPatience, func() error {
		_, err := api.ApplyApp(t.Context(), repo.app("later", func(a *starling.App) { a.Deploy.Port, a.Deploy.Hosts = 8080, []string{"later.example"} }), nil)
		return err
	})
	awaitRoute("later.example")
}

// restartTraefik starts a Traefik that keeps trusting ca, and returns a function that waits for a route. Without Traefik, that does nothing.
func (d *operatorDesk) restartTraefik(server *devcluster.Proc, ca []byte) (awaitRoute func(host string)) {
	if _, err := exec.LookPath(traefikProgram()); err != nil {
		d.t.Log("Traefik's part is not tested:", err)
		return func(string) {}
	}
	address := fmt.Sprint("127.0.0.1:", testenv.FreePort(d.t))
	startProcessGroup(d.t, exec.Command(traefikProgram(), "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--entryPoints.web.address="+address,
		"--providers.http.endpoint=https://"+server.HTTP+"/v1/ingress?format=traefik", "--providers.http.tls.ca="+testenv.WriteFile(d.t, "ca.pem", string(ca))), nil, syscall.SIGKILL)
	return func(host string) {
		d.eventually(2*time.Minute, func() error {
			if status, _ := sh(d.t, fmt.Sprintf("curl -s --noproxy '*' -o /dev/null -w '%%{http_code}' -H 'Host: %s' http://%s/", host, address)); status != "503" {
				return fmt.Errorf("status %s, want that of a route without endpoints", status)
			}
			return nil
		})
	}
}
