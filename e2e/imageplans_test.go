package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const imageFamily = `app "shop" {
  source {
    image        = "%s/shop"
    image_secret = "LOGIN"
  }
  deploy {
    architectures = ["amd64", "arm64"]
    container {
      %s
    }
  }
  environment "staging" {}
  environment "production" {
    home         = "r2"
    promote_from = "staging"
  }
}`

func TestImageDigestsAndWarningsFollowARelease(t *testing.T) {
	testenv.Slow(t)
	testimage.NeedRuntime(t, "runc")
	t.Parallel()
	f := newFamilyRig(t, asProcesses(t, devcluster.Size{Regions: 2, Servers: 1, Together: true, Workers: 1, Machines: 2}), "shop")
	registry, foreign := testimage.NewRegistry(t), testimage.NewRegistry(t)
	foreign.Inject(func(http.ResponseWriter, *http.Request, http.HandlerFunc) {
		t.Error("a plan contacted a registry that no applied app names")
	})
	own, other := shellImage(t, "", "v1"), shellImage(t, otherArch(), "v1")
	own.Config.Volumes, other.Config.Volumes = map[string]struct{}{"/store/": {}}, map[string]struct{}{strings.Repeat("/a", 200): {}}
	first, second := registry.Push("1", own, other).String(), registry.Push("2", other, own).String() // two indexes, one artifact
	file := func(host, settings string) string {
		return f.write("starling.hcl", fmt.Sprintf(imageFamily, host, settings))
	}
	const tooLong = "paths that are too long"
	image := " shop --env staging --image " + registry.Host + "/shop:"

	f.says("app apply "+file(registry.Host, ""), 0)
	f.says("secret set shop-staging LOGIN --file "+f.write("login", testimage.Credentials), 0)
	f.says("plan"+image+"1", 1, first, "layers: 2,", "the size of all its layers in the registry", tooLong)
	f.says("plan"+image+"9", 255, "cannot inspect", "has no tag 9")
	f.says("plan shop-staging --image "+foreign.Host+"/shop:1", 255, "accepts images from")
	f.says("plan shop --env staging --image "+foreign.Host+"/shop:1 --file "+file(foreign.Host, ""), 1, "were not checked")
	f.says("plan shop-production --image "+registry.Host+"/shop:1", 255, "only accepts promotions")
	if all, err := f.api.Deployments(t.Context(), starling.DeploymentFilter{}); err != nil || len(all)+registry.Downloads(own.Layers[0]) != 0 {
		t.Fatalf("planning deployed or downloaded something: %v, %v", all, err)
	}

	f.says("deploy"+image+"1", 0, first, tooLong)
	f.says("plan"+image+"1", 0, "nothing would change", tooLong)
	f.says("deploy"+image+"2 --json", 0, second, `"warnings"`)
	f.eventually(time.Minute, func() error {
		_, err := f.api.Plan(t.Context(), starling.PlanRequest{App: "shop-production", PromoteFrom: "staging"})
		return err
	})
	for _, line := range []string{"promote shop staging production", "app restart shop-production", "deploy shop-staging --current", "status shop-staging"} {
		f.says(line, 0, second, tooLong)
	}
	f.eventually(time.Minute, func() error {
		if out := f.says("history shop-production", 0); strings.Count(out, second) != 2 {
			return fmt.Errorf("history: %s", out)
		}
		return nil
	})

	f.says("app apply "+file(registry.Host, "volumes = { store = \"/store\" }"), 0)
	f.says("deploy shop-staging --current --json", 0, second)
	f.says("rollback shop-staging --to 1", 0, first, tooLong, `"/store" no longer shows`)
}
