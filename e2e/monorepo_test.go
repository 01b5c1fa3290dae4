package e2e

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	shippedBinary = flag.String("shipped.binary", "", "starling binary for TestMachinesHaveWhatWasAskedFor (default: this checkout's)")
	shippedSeeds  = flag.Int("shipped.seeds", 2, "number of seeds for TestMachinesHaveWhatWasAskedFor")
)

const (
	monorepoSteps  = 24
	monorepoSecret = "0123456789abcdef0123456789abcdef"
	// Every output keeps its size when its content changes.
	monorepoBuild = `mkdir out && cat shop/page >out/page && cat shop/theme/colour >out/colour && echo $API $KEY >out/config`
	monorepoTags  = ` && git describe --tags --abbrev=0 >out/version`
	monorepoApp   = `app %q {
  source {
    git    = %q
    branch = "main"
    paths  = ["shop"]
  }
  build {
    command = ["sh", "-c", %q]
    output  = "out"
    env     = { API = %q }
    secrets = ["KEY"]
  }
  deploy {
    %s
  }
}`
)

// TestMachinesHaveWhatWasAskedFor plays random events in a monorepo. After each one, the machine must have what a fresh
// clone and build gives, or what the operator last chose.
func TestMachinesHaveWhatWasAskedFor(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	binary := *shippedBinary
	if binary == "" {
		binary = testenv.Starling(t)
	}
	dev := testenv.StartDev(t, binary, 1)
	for seed := range *shippedSeeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			m := newMonorepo(t, binary, dev, seed)
			events := []func(){
				m.pushChange, m.pushChange, m.pushUnrelated, m.pushUnrelated, m.pushUnrelated,
				m.pushTagged, m.deployNewTag, m.deployEarlierCommit, m.changeSettings, m.rollBack, m.stop, m.stageThenDeploy,
			}
			for step := range monorepoSteps {
				if step%len(events) == 0 {
					m.random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
				}
				events[step%len(events)]()
				m.check()
			}
		})
	}
}

func TestReusedBuildIsPromotedWithProvenance(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := &monorepo{repo: newRepo(t), binary: testenv.Starling(t)}
	m.dev = testenv.StartDev(t, m.binary, 1)
	built, reused := m.commit(map[string]string{"shop/page": "1"}), m.commit(map[string]string{"post": "1"})
	for name, c := range map[string]struct{ staging, want string }{"both": {"provenance {}", reused}, "last": {"", built}} {
		m.cli(fmt.Sprintf(promotedApp, name, m.dir, c.staging), "app", "apply", "-")
		m.order("deploy", name+"-staging", "--sha", built)
		if d := m.order("deploy", name+"-staging", "--sha", reused); !d.CacheHit {
			t.Errorf("%s: the commit was built again", name)
		}
		if d := m.order("promote", name, "staging", "production"); d.SHA != c.want {
			t.Errorf("%s: promoted commit %s, want %s", name, d.SHA, c.want)
		}
	}
}

const promotedApp = `app %q {
  source {
    git   = %q
    paths = ["shop"]
  }
  build { command = ["true"] }
  deploy {}
  environment "staging" {
    deploy {
      %s
    }
  }
  environment "production" {
    deploy {
      provenance {}
    }
  }
}`

// monorepo is one app and the test's own record of what it should run.
type monorepo struct {
	*repo
	dev                          testenv.Dev
	random                       *rand.Rand
	binary, name, script, policy string
	api, key                     string
	counter                      int
	commits                      []string

	want     expectedRelease
	stopped  bool
	releases []expectedRelease
	served   map[string]string // content by file name, time and size
}

type expectedRelease struct {
	number uint64
	commit string
	files  map[string]string
}

func newMonorepo(t *testing.T, binary string, dev testenv.Dev, seed int) *monorepo {
	m := &monorepo{
		repo: newRepo(t), dev: dev, binary: binary, name: fmt.Sprint("shop", seed), script: monorepoBuild,
		random: rand.New(rand.NewPCG(uint64(seed), 0)), served: map[string]string{},
	}
	if seed%3 != 2 {
		m.script += monorepoTags
	}
	if seed%2 == 1 {
		m.policy = "provenance {}"
	}
	m.commit(map[string]string{"shop/page": m.next(), "brand/colour": m.next(), "theme/README": ""})
	m.ok(os.Symlink("../theme", filepath.Join(m.dir, "shop/theme")))
	m.ok(os.Symlink("../brand/colour", filepath.Join(m.dir, "theme/colour")))
	m.git("tag", "v"+m.next())
	m.setAPI()
	m.setKey()
	m.cli("", "webhook", "create", m.name, "--kind", "github", "--app", m.name)
	m.pushChange()
	m.check()
	return m
}

func (m *monorepo) pushChange() {
	m.expectFresh(m.push([]string{"shop/page", "brand/colour"}[m.random.IntN(2)]), m.head())
}

func (m *monorepo) pushUnrelated() {
	d := m.push("post")
	if d.Phase != starling.PhaseSucceeded {
		return
	}
	if m.want.commit = m.head(); !d.CacheHit {
		m.t.Fatal("a push to another folder was built")
	}
}

// pushTagged pushes a release commit, which changes nothing of the app.
func (m *monorepo) pushTagged() {
	m.pushChange()
	m.expectFresh(m.push("post", "v"+m.next()), m.head())
}

func (m *monorepo) deployNewTag() {
	tag := "v" + m.next()
	if old := m.git("tag", "--points-at", "HEAD"); old != "" {
		m.git("tag", "--delete", old)
	}
	m.git([][]string{{"tag", tag}, {"tag", "--annotate", "--message", tag, tag}}[m.random.IntN(2)]...)
	by := []string{"--ref=" + tag, "--ref=main", "--sha=" + m.head()}[m.random.IntN(3)]
	m.expectFresh(m.order("deploy", m.name, by), m.head())
}

func (m *monorepo) deployEarlierCommit() {
	commit := m.commits[m.random.IntN(len(m.commits))]
	m.expectFresh(m.order("deploy", m.name, "--sha", commit), commit)
}

func (m *monorepo) changeSettings() {
	[]func(){m.setAPI, m.setKey}[m.random.IntN(2)]()
	m.expectFresh(m.order("deploy", m.name, "--current"), m.want.commit)
}

func (m *monorepo) rollBack() {
	if m.stopped {
		m.order("app", "start", m.name)
		m.stopped = false
	}
	for _, r := range slices.Backward(m.releases) {
		if !maps.Equal(r.files, m.want.files) {
			m.order("rollback", m.name, "--to", fmt.Sprint(r.number), "--secrets", "release")
			m.want = r
			return
		}
	}
}

func (m *monorepo) stop() {
	if !m.stopped {
		m.order("app", "stop", m.name)
		m.stopped = true
	}
}

// expectFresh builds a commit without Starling.
func (m *monorepo) expectFresh(d *starling.Deployment, commit string) {
	if d.Phase != starling.PhaseSucceeded {
		m.t.Fatalf("the deployment is %s: %s", d.Phase, d.Reason)
	}
	build := exec.Command("sh", "-c", `git clone -q "$0" . && git checkout -q "$1" && `+m.script, m.dir, commit)
	build.Dir, build.Env = m.t.TempDir(), append(os.Environ(), "API="+m.api, "KEY="+m.key)
	if out, err := build.CombinedOutput(); err != nil {
		m.t.Fatalf("fresh build: %v\n%s", err, out)
	}
	m.want, m.stopped = expectedRelease{d.Generation.Number(), commit, m.read(filepath.Join(build.Dir, "out"))}, false
	m.releases = append(m.releases, m.want)
}

func (m *monorepo) check() {
	var goal starling.Goal
	if m.call(http.MethodGet, "/v1/apps/"+m.name+"/goal", "", &goal); goal.Stopped() != m.stopped {
		m.t.Fatalf("stopped: %t, want %t", goal.Stopped(), m.stopped)
	}
	if m.stopped {
		return
	}
	dir := filepath.Join(m.dev.Dir, "r1-machine-1/data/machine/apps", m.name, "current")
	got := m.read(dir)
	if !maps.Equal(got, m.want.files) {
		m.t.Fatalf("the machine has %q, want %q", got, m.want.files)
	}
	for name, content := range got {
		info, err := os.Stat(filepath.Join(dir, name))
		m.ok(err)
		etag := fmt.Sprint(name, " ", info.ModTime().Unix(), info.Size())
		if before := cmp.Or(m.served[etag], content); before != content {
			m.t.Errorf("%s had %q and now has %q, with the same time and size", name, before, content)
		}
		m.served[etag] = content
	}
}

// push commits a change to a file, calls the webhook, and waits for the deployment.
func (m *monorepo) push(file string, tags ...string) *starling.Deployment {
	m.t.Log("push", file)
	before := m.head()
	m.ok(os.WriteFile(filepath.Join(m.dir, file), []byte(m.next()), 0o644))
	commit := exec.Command("sh", "-c", "git add --all && git -c user.name=T -c user.email=t@starling.example commit -qm change")
	// A rebase gives several commits the same time.
	commit.Dir, commit.Env = m.dir, append(os.Environ(), fmt.Sprintf("GIT_COMMITTER_DATE=%d +0000", 1700000000+len(m.commits)/3))
	m.ok(commit.Run())
	for _, tag := range tags {
		m.git("tag", tag)
	}
	m.commits = append(m.commits, m.head())
	body := fmt.Sprintf(`{"ref":"refs/heads/main","before":%q,"after":%q,"repository":{"clone_url":%q,"pushed_at":%d}}`,
		before, m.head(), m.dir, time.Now().Unix())
	var answer struct{ Deployments []struct{ ID string } }
	m.call(http.MethodPost, "/v1/hooks/"+m.name, body, &answer)
	return m.await(answer.Deployments[0].ID)
}

func (m *monorepo) order(args ...string) *starling.Deployment {
	var d starling.Deployment
	m.ok(json.Unmarshal(m.cli("", append(args, "--detach", "--json")...), &d))
	return m.await(d.ID)
}

func (m *monorepo) await(id string) (d *starling.Deployment) {
	testenv.Eventually(m.t, 2*time.Minute, func() error {
		if m.call(http.MethodGet, "/v1/deployments/"+id, "", &d); !d.Phase.Terminal() {
			return fmt.Errorf("deployment %s is %s", id, d.Phase)
		}
		return nil
	})
	if d.Phase == starling.PhaseFailed {
		m.t.Fatal(d.Reason)
	}
	return d
}

func (m *monorepo) setAPI() {
	m.api = m.next()
	m.cli(fmt.Sprintf(monorepoApp, m.name, m.dir, m.script, m.api, m.policy), "app", "apply", "-")
}

func (m *monorepo) setKey() {
	m.key = "secret-" + m.next()
	m.cli(m.key, "secret", "set", m.name, "KEY")
}

func (m *monorepo) cli(input string, args ...string) []byte {
	m.t.Log(args)
	var stderr strings.Builder
	cmd := exec.CommandContext(m.t.Context(), m.binary, args...)
	cmd.Env = append(os.Environ(), "STARLING_ADDR="+m.dev.Address, "STARLING_SECRET="+monorepoSecret)
	cmd.Dir, cmd.Stdin, cmd.Stderr = m.dir, strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	return out
}

func (m *monorepo) call(method, path, body string, answer any) {
	req, err := http.NewRequestWithContext(m.t.Context(), method, m.dev.Address+path, strings.NewReader(body))
	m.ok(err)
	mac := hmac.New(sha256.New, []byte(monorepoSecret))
	mac.Write([]byte(body))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-GitHub-Event", "push")
	req.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	res, err := http.DefaultClient.Do(req)
	m.ok(err)
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		m.t.Fatal(path, res.Status)
	}
	m.ok(json.NewDecoder(res.Body).Decode(answer))
}

func (m *monorepo) read(dir string) map[string]string {
	entries, err := os.ReadDir(dir)
	m.ok(err)
	files := map[string]string{}
	for _, e := range entries {
		files[e.Name()] = textOf(m.t, filepath.Join(dir, e.Name()))
	}
	return files
}

func (m *monorepo) head() string { return m.git("rev-parse", "HEAD") }

func (m *monorepo) next() string {
	m.counter++
	return fmt.Sprintf("%04d", m.counter)
}

func (m *monorepo) ok(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}
