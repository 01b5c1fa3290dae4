package packaging

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	campaignSeed   = flag.Uint64("campaign.seed", 1, "selects the faults and their order")
	campaignFaults = flag.Int("campaign.faults", 0, "number of faults; 0: each kind once")
	campaignOnly   = flag.String("campaign.only", "", "regular expression for the kinds of faults")
	campaignBinary = flag.String("campaign.bin", "", "binary to test, with symbols; default: this version")
)

// recoveryLimit is the time within which agents and apps must be back once a fault is gone.
const recoveryLimit = 30 * time.Second

// campaign has three hosts with all roles and one that is only a machine. Each runs two apps, of which one needs a secret.
// What the apps must answer is chosen here, and is checked with plain HTTP from a fifth host.
type campaign struct {
	t            *testing.T
	random       *mathrand.Rand
	doc          *manual
	own          *host
	hosts        []*host
	lastAddr     int
	page, secret string

	stopNameServer func() // nil until one has been started
}

// The load leaves out the hosts that a fault stops, which traffic analysis would take for a balancer that avoids the release.
const campaignApps = `
app "page" {
  deploy {
    run  = ["/bin/busybox", "httpd", "-f", "-p", "$PORT"]
    port = 8080
    health { http = "http://127.0.0.1:$PORT/" }
    switch = "proxy"
    strategy {
      traffic { compare = false }
    }
  }
}
app "secret" {
  deploy {
    run          = ["/bin/busybox", "httpd", "-f", "-p", "$PORT", "-h", "$STARLING_SECRETS_DIR"]
    port         = 8081
    secret_files = ["index.html"]
    health { http = "http://127.0.0.1:$PORT/" }
    switch = "proxy"
    strategy {
      traffic { compare = false }
    }
  }
}`

func TestCampaign(t *testing.T) {
	if os.Getenv(rootVariable) == "" {
		t.Skip("it needs root and a Debian to boot: make test-hosts")
	}
	shared := t.TempDir()
	sh(t, `if [ -n "$2" ]; then cp "$2" "$1/starling"; else CGO_ENABLED=0 go build -o "$1/starling" ./cmd/starling; fi`, shared, *campaignBinary)
	c := &campaign{t: t, random: mathrand.New(mathrand.NewPCG(*campaignSeed, 0)), own: boot(t, nil, shared, "own", "10.0.0.1"), lastAddr: 1}
	c.doc = readManual(t, "operate.md")
	defer c.saveLogs()
	t.Log("seed", *campaignSeed)
	c.setUp()

	only := regexp.MustCompile(*campaignOnly)
	kinds := slices.DeleteFunc(slices.Clone(faultKinds), func(k faultKind) bool { return !only.MatchString(k.name) })
	for i := 0; len(kinds) > 0 && (i < *campaignFaults || *campaignFaults == 0 && i < len(kinds)); i++ {
		if i%len(kinds) == 0 {
			c.random.Shuffle(len(kinds), func(a, b int) { kinds[a], kinds[b] = kinds[b], kinds[a] })
		}
		c.inject(kinds[i%len(kinds)])
	}
	c.restore()
}

func (c *campaign) saveLogs() {
	if !c.t.Failed() {
		return
	}
	dir, err := os.MkdirTemp("", "starling-campaign-")
	for _, h := range c.hosts {
		if err == nil && h.isOn() {
			out, readErr := h.try("journalctl --unit 'starling*' --output cat")
			err = errors.Join(readErr, os.WriteFile(filepath.Join(dir, h.name+".log"), []byte(out), 0o600))
			c.t.Logf("the log of %s ends with:\n%s", h.name, out[max(0, len(out)-2000):])
		}
	}
	c.t.Logf("the logs are in %s (errors: %v)", dir, err)
}

func (c *campaign) newAddr() string {
	c.lastAddr = c.lastAddr%250 + 1
	return fmt.Sprint("10.0.0.", c.lastAddr)
}

func (c *campaign) newHost(name string) *host {
	return boot(c.t, c.own, c.own.shared, name, c.newAddr())
}

// setUp creates the cluster on a host whose clock is 2 days ahead, and keeps only what `cluster init` says to keep.
func (c *campaign) setUp() {
	for _, name := range []string{"h1", "h2", "h3", "m1"} {
		c.hosts = append(c.hosts, c.newHost(name))
	}
	c.own.run("cp starling /usr/local/bin")
	first := c.hosts[0]
	correct := func() {}
	if regexp.MustCompile(*campaignOnly).MatchString("init-with-wrong-clock") {
		correct = first.stepClock(48 * time.Hour)
	}
	first.run("systemd-run --quiet --wait --pipe " + first.inUnusualShell() + "$PWD/starling cluster init")
	correct()
	first.run("mv /etc/starling/offline .")
	c.useCredentialsOf(first)
	c.await("cluster init", func() error { _, err := c.own.try("starling node list"); return err })
	join := joinCommand.FindString(c.own.run("starling cluster token --role server,cache,worker,machine --uses 2"))
	c.hosts[1].run("./" + join)
	c.hosts[2].run(c.hosts[2].inUnusualShell() + "./" + join)
	join = c.hosts[3].inUnusualShell() + "./" + joinCommand.FindString(c.own.run("starling cluster token --role machine"))
	c.failJoin(c.hosts[3], join)
	c.hosts[3].run(join)
	c.own.await("starling operator autopilot health", healthy)
	c.own.write("apps.hcl", campaignApps)
	c.secret = rand.Text()
	c.own.run("starling app apply apps.hcl; printf " + c.secret + " | starling secret set secret index.html")
	c.deploy("page", "secret")
}

// failJoin checks that a join prints the reason of an agent that refuses to start.
func (c *campaign) failJoin(h *host, join string) {
	const overrides = "/etc/systemd/system/starling-machine.service.d"
	h.run("mkdir " + overrides + "; echo 'no_such_setting = 1' >/root/wrong.hcl")
	h.write(overrides+"/wrong.conf", "[Service]\nExecStart=\nExecStart=/usr/local/bin/starling agent --config=/root/wrong.hcl")
	if out, err := h.try(join); err == nil || !strings.Contains(out, "no_such_setting") {
		c.t.Errorf("a failed join printed %q: %v", out, err)
	}
	h.run("rm -r " + overrides + "; systemctl daemon-reload")
}

func (c *campaign) useCredentialsOf(h *host) {
	h.run(`cp /etc/starling/ca.pem .; sed "s|/etc/starling|$PWD|" /etc/starling/operator.env >operator.env`)
	c.own.run("unset STARLING_SERVERS; . ./operator.env")
}

// deploy shows that every agent works: each must serve a page that did not exist before.
func (c *campaign) deploy(apps ...string) {
	c.t.Helper()
	c.page = rand.Text()
	digest := c.own.run("mkdir -p site; printf " + c.page + " >site/index.html; starling artifact push site --quiet")
	for _, app := range apps {
		c.own.run("starling deploy " + app + " --artifact " + digest)
	}
	if err := c.appsAnswer(); err != nil {
		c.t.Fatalf("after a deployment: %v", err)
	}
}

func (c *campaign) appsAnswer() error {
	var script, want strings.Builder
	for _, h := range c.hosts {
		fmt.Fprintf(&script, "curl -sS -m 1 -w '\\n' http://%s:808[0-1]/\n", h.addr)
		fmt.Fprintf(&want, "%s\n%s\n", c.page, c.secret)
	}
	return c.own.check(script.String(), []string{strings.TrimSpace(want.String())})
}

// agentsRun asks each host's systemd and server, and then the cluster.
func (c *campaign) agentsRun() error {
	var script strings.Builder
	for i, h := range c.hosts {
		if _, err := h.try("systemctl is-active starling-machine; starling node wait-ready --app page --app secret --timeout 1s"); err != nil {
			return err
		}
		if i < 3 {
			fmt.Fprintf(&script, "curl -fsS -m 2 --cacert ca.pem https://%s:7470/readyz >/dev/null\n", h.addr)
		}
	}
	out, err := c.own.try(script.String() + "timeout 15 starling node list --state alive --json")
	if err != nil {
		return err
	}
	var alive []struct{ Name, Addr string }
	if err := json.Unmarshal([]byte(out), &alive); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	var have []string
	for _, n := range alive {
		have = append(have, n.Name)
	}
	slices.Sort(have)
	if want := []string{"h1", "h1-server", "h2", "h2-server", "h3", "h3-server", "m1"}; !slices.Equal(have, want) {
		return fmt.Errorf("alive are %v, want %v", have, want)
	}
	return nil
}

// await checks the rule. If it is broken, an operator logs in and restarts the agents, so that the campaign can go on.
func (c *campaign) await(fault string, back func() error) {
	c.t.Helper()
	lifted := time.Now()
	for {
		err := back()
		if took := time.Since(lifted); took > recoveryLimit {
			c.t.Errorf("not back %s after %s: %v", recoveryLimit, fault, err)
			break
		} else if err == nil {
			c.t.Logf("back after %4.1f s: %s", took.Seconds(), fault)
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
	for _, h := range c.hosts {
		h.run("for unit in starling starling-machine; do ! systemctl is-enabled $unit || systemctl restart $unit; done")
	}
	eventually(c.t, back)
}

func (c *campaign) allBack() error {
	return errors.Join(c.appsAnswer(), c.agentsRun(), c.endpointsAreRight())
}

func (c *campaign) endpointsAreRight() error {
	out, err := c.own.try("timeout 15 starling app endpoints page")
	for _, h := range c.hosts {
		if err == nil && !regexp.MustCompile(h.name+` +main +`+regexp.QuoteMeta(h.addr)+` +8080 +healthy`).MatchString(out) {
			err = fmt.Errorf("%s is not a healthy endpoint at %s:\n%s", h.name, h.addr, out)
		}
	}
	return err
}

// load sends requests to both apps on some hosts. stop fails the test if one was not answered.
func (c *campaign) load(hosts []*host) (stop func(during string)) {
	if len(hosts) == 0 {
		return func(string) {}
	}
	var urls []string
	for _, h := range hosts {
		urls = append(urls, "http://"+h.addr+":808[0-1]/")
	}
	c.own.write("/root/load", `while sleep 0.1; do curl -s -m 10 -w '\n%{http_code} %{url}\n' `+strings.Join(urls, " ")+`; done >/root/answers`)
	c.own.run("systemd-run --quiet --collect --unit load sh -f /root/load")
	return func(during string) {
		counts := c.own.run(`systemctl stop load; grep -E '^[0-9]{3} http' /root/answers | sort | uniq -c`)
		if len(regexp.MustCompile(`\d 200 http`).FindAllString(counts, -1)) != 2*len(hosts) || strings.Count(counts, "http") != 2*len(hosts) {
			c.t.Errorf("requests failed during %s:\n%s", during, counts)
		}
	}
}

func (c *campaign) inject(kind faultKind) {
	targets := []*host{c.hosts[c.random.IntN(len(c.hosts))]}
	switch kind.hits {
	case aServer:
		targets = []*host{c.hosts[c.random.IntN(3)]}
	case allHosts:
		targets = slices.Clone(c.hosts)
	}
	var names []string
	for _, h := range targets {
		names = append(names, h.name)
	}
	stop := c.load(slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return kind.stopsApps && slices.Contains(targets, h) }))
	fault := strings.TrimSpace(fmt.Sprintf("%s on %s %s", kind.name, strings.Join(names, ", "), kind.play(c, targets)))
	c.await(fault, c.allBack)
	c.deploy("page")
	stop(fault)
	c.own.await("starling operator autopilot health", healthy) // the next fault needs a quorum to spare
}

// restore destroys all servers. New hosts at new addresses get the offline folder and a snapshot, and nothing else.
// The survivor has a newer cell key than the snapshot, so gossip cannot tell it their addresses.
func (c *campaign) restore() {
	survivor := c.hosts[3]
	token := regexp.MustCompile(`(?m)^export STARLING_TOKEN=(.*)`).FindStringSubmatch(c.own.run("cat operator.env"))[1]
	c.own.run("starling operator snapshot save backup.snapshot; starling operator gossip rotate-cell c1; rm operator.env ca.pem")
	apps := survivor.run("pgrep -x busybox --parent $(pgrep -d, -f '^starling ')")
	stop := c.load([]*host{survivor})
	for i, h := range c.hosts[:3] {
		h.cutPower()
		c.hosts[i] = c.newHost(h.name)
	}
	first := c.hosts[0]
	restore := "./" + readManual(c.t, "backup.md").block("init --restore offline --snapshot")
	first.says(restore+" --dry-run; test ! -e /etc/starling", "nothing was changed")
	out := first.run(restore)
	c.useCredentialsOf(first)
	c.own.run("export STARLING_TOKEN=" + token)
	c.await("the restore", func() error { return c.own.check("starling node list --role machine --state alive", []string{"m1 "}) })
	survivor.says("pgrep -x busybox --parent $(pgrep -d, -f '^starling ')", apps)
	c.own.says("starling node revoke h3 || true", "add --unknown") // the restore has removed it
	for _, h := range c.hosts[1:3] {
		h.run("./" + joinCommand.FindString(out))
	}
	c.own.await("starling operator autopilot health", healthy)
	c.deploy("page", "secret") // the new machines get the secret from the backup
	stop("the restore")
	if err := c.agentsRun(); err != nil {
		c.t.Error(err)
	}
}
