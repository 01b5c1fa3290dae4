package e2e

import (
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var streamBytesRE = regexp.MustCompile(`(?m)^starling_quic_(?:sent|received)_bytes_total\S* (\S+)$`)

// serverBytes returns what all servers have exchanged with other nodes, on any route.
func (c *cluster) serverBytes() (sum float64) {
	for _, p := range c.w.WithRole(starling.RoleServer) {
		for _, m := range streamBytesRE.FindAllStringSubmatch(c.answerOf(p, "/v1/metrics")(), -1) {
			n, err := strconv.ParseFloat(m[1], 64)
			if err != nil {
				c.t.Fatal(err)
			}
			sum += n
		}
	}
	return sum
}

// deploymentBytes takes the cheapest of several deployments, which leaves out periodic messages.
func (c *cluster) deploymentBytes() float64 {
	least := math.Inf(1)
	for range 5 {
		before := c.serverBytes()
		c.deployRandom(8)
		mustCLI(c.t, "status", "hello")
		least = min(least, c.serverBytes()-before)
	}
	return least
}

func TestDeploymentBytesDoNotGrowWithApps(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const others = 60
	for _, regions := range []int{1, 2} {
		t.Run(fmt.Sprint(regions, " regions"), func(t *testing.T) {
			t.Parallel()
			c := inProcess(t, devcluster.Size{Regions: regions, Servers: 1, Caches: 1, Workers: 1, Machines: regions})
			c.applyFilesOnly()
			c.deployRandom(8) // the first has no earlier release to look at
			few, api := c.deploymentBytes(), c.apis["r1"]
			var all []*starling.Deployment
			for i := range others {
				app := starling.App{Name: fmt.Sprint("app-", i)}
				app.SetDefaults()
				c.apply(api, app)
				artifact, err := push(t, api, app.Name, filepath.Dir(testenv.WriteFile(t, "data", app.Name)))
				if err != nil {
					c.t.Fatal(err)
				}
				all = append(all, c.submit(api, starling.Submission{App: app.Name, Artifact: artifact.Digest}))
			}
			for _, d := range all {
				c.succeeds(api, d, regions)
			}
			many := c.deploymentBytes()
			t.Logf("%.0f bytes alone, %.0f beside %d apps", few, many, others)
			if few == 0 || many > 2*few {
				t.Error("the bytes of a deployment grow with the number of apps")
			}
		})
	}
}
