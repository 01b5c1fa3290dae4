package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFirstAppInAMonorepo(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, api := processCluster(t, 1)
	r := newRepo(t)
	shop := filepath.Join(r.dir, "apps/shop")
	inShop := func(want string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), testenv.Starling(t), args...)
		cmd.Dir, cmd.Env = shop, append(os.Environ(), "STARLING_ADDR=http://"+c.near.HTTP)
		out, err := cmd.CombinedOutput()
		if err != nil || !regexp.MustCompile(want).Match(out) {
			t.Fatalf("starling %q: %v; want %s in:\n%s", args, err, want, out)
		}
		return string(out)
	}
	deploy := func(reused bool, args ...string) string {
		t.Helper()
		out := inShop("succeeded", append([]string{"deploy", "shop"}, args...)...)
		all, err := api.Deployments(t.Context(), starling.DeploymentFilter{App: "shop"})
		if c.ok(err); all[0].CacheHit != reused || all[0].SHA != r.git("rev-parse", "HEAD") {
			t.Fatalf("deploy %q: commit %s, reused: %v\n%s", args, all[0].SHA, all[0].CacheHit, out)
		}
		return out
	}
	first := r.commit(map[string]string{"apps/shop/Procfile": "worker: echo runs $STARLING_SHA $GREETING; exec sleep 1000\n", "apps/blog/a": "1"})
	inShop("Wrote starling.hcl", "init")
	inShop("revision", "app", "apply", "starling.hcl")
	if out := deploy(false); strings.Contains(out, "differs") {
		t.Errorf("the applied file is said to differ:\n%s", out)
	}
	inShop(`^\d{4}-\d\d-\d\dT[\d:]{8}Z worker.* \| runs `+first, "logs", "shop", "--timestamps", "--since", "1h")
	inShop(`^$`, "logs", "shop", "--since", "2100-01-01T00:00:00Z")
	inShop(`shop: healthy; 1/1 machines are healthy\n  running: d-\w+, commit `+first[:12], "status", "shop")
	inShop(`shop +healthy +1/1 +`+first[:12], "app", "list", "--wide")
	inShop(`^APP +HOME +REVISION +TARGETS\n`, "app", "list")

	r.git("tag", "--annotate", "--message", "one", "v1")
	deploy(true, "--ref", "v1")
	deploy(false, "--ref", "main", "--rebuild")
	file := filepath.Join(shop, "starling.hcl")
	applied := textOf(t, file)
	c.ok(os.Remove(file))
	r.commit(map[string]string{"apps/blog/a": "2"})
	deploy(true)
	r.commit(map[string]string{"apps/shop/starling.hcl": strings.Replace(applied, `# secrets = ["DATABASE_URL"]`, `secrets = ["GREETING"]`, 1)})
	deploy(false, "--no-apply")
	inShop("starling.hcl differs from the applied app", "plan", "shop")

	inShop(`(?s)skipped EMPTY.*GREETING +\d`, "secret", "import", "shop", testenv.WriteFile(t, ".env", "export GREETING='hello there'\r\nEMPTY=\r\n"))
	if out := deploy(true, "--apply"); !strings.Contains(out, "deploy.secrets") {
		t.Errorf("the difference is not shown:\n%s", out)
	}
	inShop(`^11\n`, "run", "shop", "--", "sh", "-c", "echo ${#GREETING}")
}

func TestABuildThatNeedsTheNetworkIsToldSo(t *testing.T) {
	testenv.Slow(t)
	needSandbox(t)
	t.Parallel()
	c, api := processCluster(t, 1)
	r := newRepo(t)
	sha := r.commit(map[string]string{"a": ""})
	for said, hinted := range map[string]bool{"getaddrinfo EAI_AGAIN registry.example": true, "syntax error": false} {
		c.apply(api, r.app("off", func(a *starling.App) { a.Build.Command = []string{"sh", "-c", "echo " + said + "; exit 1"} }))
		if reason := c.deploy(api, "off", sha, starling.PhaseFailed).Reason; strings.Contains(reason, "network = true") != hinted {
			t.Errorf("%s: %s", said, reason)
		}
	}
}
