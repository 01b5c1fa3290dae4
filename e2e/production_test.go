package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TestProductionGuide runs every command of docs/production.md in order. With -v, it logs what they print.
// Three apps are behind one Traefik, and no request of their visitors may fail.
func TestProductionGuide(t *testing.T) {
	testenv.Slow(t)
	const needs = `set -e; test "$(id -u)" = 0; for p in "$TRAEFIK" pebble curl openssl script /usr/bin/gunicorn; do command -v "$p"; done
		ls /usr/lib/postgresql/*/bin/initdb; /usr/bin/python3 -c 'import psycopg2'; unshare --mount true`
	if out, code := sh(t, needs, "TRAEFIK="+traefikProgram()); code != 0 {
		t.Skip("needs root, Traefik (make test-slow gets it), and the programs of make ci-tools:\n", out)
	}
	t.Parallel()
	g := newProductionGuide(t)
	everywhere := func(price int) map[string]int { return map[string]int{"h2": price, "h3": price, "h4": price} }

	testenv.WantLines(t, g.shell("! starling app apply starling.hcl"), "--git-credentials -")
	g.step("app apply")
	g.step("secret set")
	testenv.WantLines(t, g.step("starling deploy"), "Through the ingress: https://shop.example")
	g.startTraefik(g.step("token create"))
	g.addOtherApps()
	g.wantPrices(everywhere(10))
	g.step("curl")
	testenv.WantLines(t, g.shell("curl -fsSL -w '%{url_effective}' http://shop.example/healthz"), "https://shop.example")
	stopVisitors := g.startVisitors()
	defer stopVisitors()
	g.deployOtherApps("two")
	g.changeOtherApps("starling rollback $app", "one")
	g.interruptServer()

	g.git.setWebhook(t, g.step("webhook create"), g.etc("h1", "ca.pem"))
	g.push("002_email.sql", starling.PhaseSucceeded)
	g.wantPrices(everywhere(12))
	g.wantRow("shop", "SELECT count(email) FROM orders", "0")

	bad := g.push("PRICE = unknown", starling.PhaseFailed)
	if out := g.step("starling history"); !strings.Contains(out, "NameError") {
		t.Error("the history does not show the app's error")
	}
	for _, command := range []string{"why shop", "status " + bad} {
		out := g.onTerminal("starling " + command)
		if !strings.Contains(out, "NameError") || regexp.MustCompile(`log index|alone = true|same rack`).MatchString(out) {
			t.Errorf("%s lacks the app's error, or shows internals", command)
		}
	}
	g.wantPrices(everywhere(12))
	g.push("PRICE = 0", starling.PhaseSucceeded)
	g.wantPrices(everywhere(0))
	g.shell(`psql -c "CREATE USER shop2 PASSWORD 'second-password' IN ROLE shop"
		echo postgres://shop2:second-password@127.0.0.1:$PGPORT/shop | starling secret set shop DATABASE_URL`)
	testenv.WantLines(t, g.onTerminal("starling status shop"), "earlier values of secrets: DATABASE_URL", "--current")
	testenv.WantLines(t, g.step("rollback"), "uses earlier values of secrets: DATABASE_URL")
	g.wantPrices(everywhere(12))
	g.checkUndeployedSettings()

	repair := mountReadOnly(t, filepath.Join(g.roots["h3"], "var/lib/starling/machine/apps"))
	g.shows("h3", "node", "list", "--state", "broken")
	g.step("--state broken")
	g.push("PRICE = 15", starling.PhaseSucceeded)
	g.wantPrices(map[string]int{"h2": 15, "h3": 12, "h4": 15})
	g.step("node drain")
	testenv.WantLines(t, g.onTerminal("starling status"), "Drained or cordoned in main: h3")
	g.wantPrices(map[string]int{"h2": 15, "h4": 15})
	g.shell("starling node drain h3 --wait=2m") // the apps stop while visitors arrive, and the disk is read-only
	repair()
	g.step("node undrain")
	g.wantPrices(everywhere(15))
	stopVisitors()

	g.createEnvironments()
	g.awaitBackup()
	g.dir = g.etc("h1", "")
	g.step("check-backup")
	g.step("pg_dump")
	g.wantRow("shop_check", "SELECT count(*) FROM migrations", "2")
	g.wantRow("shop_check", "SELECT array_agg(DISTINCT price ORDER BY price) FROM orders", "{0,10,12,15}")
	if len(g.blocks) > 0 {
		t.Errorf("these commands were not run: %q", g.blocks)
	}
}

// checkUndeployedSettings expects no warning for what a rollback changes in a spec, and one for an applied variable.
func (g *productionGuide) checkUndeployedSettings() {
	const warning = "does not run with its applied settings"
	if out := g.onTerminal("starling status shop"); strings.Contains(out, warning) {
		g.t.Errorf("a warning although no setting has changed:\n%s", out)
	}
	g.shell(`sed 's/^  deploy {/&\nenv = { MODE = "sale" }/' starling.hcl | starling app apply -`)
	testenv.WantLines(g.t, g.onTerminal("starling status shop"), warning+": deploy.env.MODE")
	g.shell("starling app apply starling.hcl")
}

// productionGuide is a reader of the guide, with everything that it asks for.
type productionGuide struct {
	*site
	api     *client.Client
	git     *privateGitHost
	traefik *traefikHost
	dir     string   // where commands run
	blocks  []string // code blocks that have not run yet
	names   []string // pairs of a placeholder and its value
}

func newProductionGuide(t *testing.T) *productionGuide {
	g := &productionGuide{site: newSite(t), dir: t.TempDir()}
	g.blocks = regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(textOf(t, "../docs/production.md"), -1)
	g.names = []string{"db.example", startPostgres(t)}
	g.git = startPrivateGitHost(t)
	setenv(t, "PATH", filepath.Dir(testenv.Starling(t))+":"+os.Getenv("PATH"))
	g.ok(os.CopyFS(g.dir, os.DirFS("../examples/production")))
	// Waves get no visitors here, and latency depends on the other tests.
	g.shell(`sed -i -e 's/^ *http = .*/&\ntimeout = "10s"\nhealthy_after = "1s"/' \
		-e 's/^    hooks {/strategy {\ntraffic {\npatience = "2s"\nwarm_up = "5m"\n}\n}\n&/' starling.hcl`)
	g.shell(fmt.Sprintf(`sed -i s/git.example/%s/ starling.hcl; git init -b main; git add .; git commit -m 'Add the shop'
		git init --bare -b main %[2]q; git remote add origin %[2]q; git push -u origin main`, g.git.address, g.git.dir))

	block := fmt.Sprintf("object_store {\nurl = %q\nsnapshot_every = \"3s\"\n}\n", "file://"+t.TempDir())
	g.agentEnv = []string{"GIT_SSL_CAINFO=" + g.git.ca}
	g.setUp("h1", "cluster", "init", "--role=server,cache,worker", "--object-store", testenv.WriteFile(t, "store.hcl", block))
	g.ok(os.WriteFile(g.etc("h1", "store.hcl"), []byte(block), 0o600))
	g.api = g.operate("h1")
	token := tokenIn(mustCLI(t, "cluster", "token", "--role=machine", "--tag=role=web", "--uses=3"))
	for _, host := range []string{"h2", "h3", "h4"} {
		g.addMachine(host, token)
	}
	return g
}

// addMachine joins a machine with its own range of ports, because all of them share this host.
func (g *productionGuide) addMachine(host, token string) {
	if out, errs, code := g.try(host, "cluster", "join", token); code != 0 {
		g.t.Fatal(out, errs)
	}
	file, first := g.etc(host, "agent.hcl"), testenv.PortBlock(g.t)
	ports := fmt.Sprintf("machine {\nports = \"%d-%d\"", first, first+testenv.BlockPorts-1)
	g.ok(os.WriteFile(file, []byte(strings.Replace(textOf(g.t, file), "machine {", ports, 1)), 0o600))
	g.setUp(host, "cluster", "join", token)
}

// next takes the next code block, which must contain part.
func (g *productionGuide) next(part string) string {
	g.t.Helper()
	if len(g.blocks) == 0 || !strings.Contains(g.blocks[0], part) {
		g.t.Fatalf("the guide does not continue with %q: %q", part, g.blocks)
	}
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	return strings.NewReplacer(g.names...).Replace(block)
}

func (g *productionGuide) shell(script string) string {
	g.t.Helper()
	cmd := exec.CommandContext(g.t.Context(), "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = g.dir, environ(g.t)
	out, err := cmd.CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func (g *productionGuide) step(part string) string {
	g.t.Helper()
	script := g.next(part)
	out := g.shell(script)
	g.t.Logf("\n%s%s", script, out)
	if strings.Contains(out, g.git.token) {
		g.t.Error("the output contains the repository's token")
	}
	return out
}

func (g *productionGuide) onTerminal(command string) string {
	g.t.Helper()
	out := g.shell(fmt.Sprintf("NO_COLOR=1 script -qec %q /dev/null", command))
	g.t.Logf("\n%s\n%s", command, out)
	return out
}

// createEnvironments gives the token to another app, whose environments are checked before any is applied.
func (g *productionGuide) createEnvironments() {
	text := strings.Replace(textOf(g.t, filepath.Join(g.dir, "starling.hcl")), `app "shop" {`,
		"app \"outlet\" {\nenvironment \"staging\" {}\nenvironment \"production\" {}", 1)
	text = strings.Replace(text, `hosts  = ["shop.example"]`, "", 1) // environments cannot share a name
	apply := "starling app apply " + testenv.WriteFile(g.t, "outlet.hcl", text)
	testenv.WantLines(g.t, g.shell("! "+apply), "no credentials are stored", "--git-credentials -")
	testenv.WantLines(g.t, g.shell(`echo "$GIT_USER:$GIT_TOKEN" | `+apply+" --git-credentials -; "+apply), "credentials are stored", "outlet-production")
}

// push runs a step that pushes, and waits for the webhook's deployment.
func (g *productionGuide) push(part string, want starling.Phase) (id string) {
	g.t.Helper()
	g.step(part)
	commits := strings.Fields(g.shell("git rev-parse origin/main~ origin/main"))
	d, err := g.api.Deployment(g.t.Context(), g.git.announce(g.t, commits[0], commits[1]))
	g.ok(err)
	if ended := g.wait(g.api, d); ended.Phase != want {
		g.t.Fatalf("%s, want %s: %s", ended.Phase, want, ended.Reason)
	}
	return d.ID
}

// wantPrices orders through Traefik until exactly these machines answer, each with its price.
// The database must have those orders, and the worker processes must ship them.
func (g *productionGuide) wantPrices(want map[string]int) {
	g.t.Helper()
	customer := g.traefik.client()
	defer customer.CloseIdleConnections()
	rows := make([]string, 6)
	testenv.Eventually(g.t, 2*time.Minute, func() error {
		got := map[string]int{}
		for i := range rows {
			res, err := customer.Post("https://shop.example/orders", "", nil)
			if err != nil {
				return err
			}
			var answer struct {
				Machine      string
				Order, Price int
			}
			err = json.NewDecoder(res.Body).Decode(&answer)
			if g.ok(res.Body.Close()); err != nil {
				return fmt.Errorf("%s: %w", res.Status, err)
			}
			got[answer.Machine], rows[i] = answer.Price, fmt.Sprintf("(%d, %d)", answer.Order, answer.Price)
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("prices by machine are %v, want %v", got, want)
		}
		return nil
	})
	g.wantRow("shop", "SELECT count(*) FROM orders WHERE shipped AND (id, price) IN ("+strings.Join(rows, ",")+")", fmt.Sprint(len(rows)))
}

func (g *productionGuide) wantRow(database, query, want string) {
	g.t.Helper()
	testenv.Eventually(g.t, time.Minute, func() error {
		if got := strings.TrimSpace(g.shell(fmt.Sprintf("psql -XAtc %q %s", query, database))); got != want {
			return fmt.Errorf("%s: got %s, want %s", query, got, want)
		}
		return nil
	})
}

func (g *productionGuide) awaitBackup() {
	since := time.Now()
	testenv.Until(g.t, 2*time.Minute, "the backup is current", func() bool {
		regions, err := g.api.Regions(g.t.Context())
		g.ok(err)
		store := regions[0].ObjectStore
		return store != nil && store.Backlog == 0 && store.LastSnapshot.After(since)
	})
}
