package agent

import (
	"archive/tar"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func withAssets(g *starling.Goal) {
	proxied(g)
	g.Deploy.Assets = map[string]string{"/assets": "public"}
}

func onlyFetched(g *starling.Goal) { g.Stage, g.Cutoff = starling.StageFetch, 0 }

func filesWithAsset(version string) map[string][]byte {
	files := smallFiles(version, "ok")
	files["public/"+version+".js"] = []byte(version)
	return files
}

// assets returns the content of the named scripts, or their status. The helper itself serves none.
func (m *machine) assets(names ...string) string {
	client, got := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, make([]string, len(names))
	for i, name := range names {
		res, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/assets/%s.js", m.port, name))
		if err != nil {
			return err.Error()
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if got[i] = string(body); res.StatusCode != http.StatusOK {
			got[i] = fmt.Sprint(res.StatusCode)
		}
	}
	return strings.Join(got, " ")
}

func (m *machine) wantAssets(when, want string, names ...string) {
	m.r.t.Helper()
	if got := m.assets(names...); got != want {
		m.r.t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func TestAMachineAnswersForAReleaseFromItsStagingUntilItsRemoval(t *testing.T) {
	_, m := sharing(t)
	keepTwo := func(g *starling.Goal) { g.Deploy.Keep = 2 }
	m.deploy(filesWithAsset("v1"), starling.MachineHealthy, withAssets, keepTwo)
	m.deploy(filesWithAsset("v2"), starling.MachineStaged, withAssets, keepTwo, onlyFetched)
	m.wantAssets("once it is staged", "v1 v2", "v1", "v2")
	m.deploy(filesWithAsset("v2"), starling.MachineHealthy, withAssets, keepTwo)
	m.stop()
	m.wantAssets("while the agent is down", "v1 v2", "v1", "v2")
	m.start()
	m.deploy(filesWithAsset("v3"), starling.MachineHealthy, withAssets, keepTwo)
	m.until("the first release's file is gone", func() bool { return m.assets("v1", "v2", "v3") == "404 v2 v3" })

	pid := m.fresh("/pid")
	m.deploy(filesWithAsset("v3"), starling.MachineHealthy, withAssets, keepTwo, func(g *starling.Goal) { g.Deploy.WithdrawAssets = []string{"/assets/v2.js"} })
	if m.wantAssets("after a withdrawal", "404 v3", "v2", "v3"); m.fresh("/pid") != pid {
		t.Error("the withdrawal has restarted the app")
	}
}

func TestAssetsStayPrivateUntilTheirApproval(t *testing.T) {
	r, m := sharing(t)
	m.deploy(filesWithAsset("v1"), starling.MachineHealthy, withAssets)
	g := goal(2, r.push(filesWithAsset("v2")), running(t), withAssets, onlyFetched, func(g *starling.Goal) { g.Deploy.Strategy.Approval = true })
	r.leader.setGoal(g)
	m.await(2, starling.MachineStaged)
	m.wantAssets("before the approval", "v1 404", "v1", "v2")
	g.Stage, g.Revision = starling.StageActivate, 2
	r.leader.setGoal(g)
	m.until("another machine's wave begins", func() bool { return m.assets("v2") == "v2" })
}

func TestAMachineThatJoinsFetchesTheAssetsOfEarlierReleases(t *testing.T) {
	r, m := sharing(t)
	earlier := []starling.Digest{r.push(filesWithAsset("v2")), r.push(filesWithAsset("v1"))}
	m.deploy(filesWithAsset("v3"), starling.MachineHealthy, withAssets, func(g *starling.Goal) { g.Earlier = earlier })
	m.until("it answers for all three", func() bool { return m.assets("v1", "v2", "v3") == "v1 v2 v3" })
}

func TestWhatAnAppWritesIsNeverAnAsset(t *testing.T) {
	_, m := sharing(t)
	m.deploy(filesWithAsset("v1"), starling.MachineHealthy, proxied)
	for _, name := range []string{"v1.js", "upload.js"} {
		if err := os.WriteFile(m.app(currentName, "public", name), []byte("no"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	m.deploy(filesWithAsset("v1"), starling.MachineHealthy, withAssets)
	m.wantAssets("after the setting was added", "v1 404", "v1", "upload")
	if got := m.current("public/v1.js"); got != "no" {
		t.Errorf("the running app's file has become %q", got)
	}
}

func TestAssetsOfImages(t *testing.T) {
	m := containerMachine(t)
	for _, version := range []string{"v1", "v2"} {
		m.deploy(helperImage(t, version, "ok", func(img *testimage.Image) {
			link := func(name, target string) testimage.Entry {
				return testimage.Entry{Name: "app/public/" + name + ".js", Typeflag: tar.TypeSymlink, Linkname: target}
			}
			img.Layers = append(img.Layers,
				testimage.Files(map[string][]byte{"app/public/" + version + ".js": []byte("replaced"), "app/public/deleted.js": nil, "app/public/sub/low.js": []byte("low"), "app/server.js": nil}),
				testimage.Files(map[string][]byte{"app/public/" + version + ".js": []byte(version), "app/public/.wh.deleted.js": nil}),
				testimage.Layer(link("out", "../server.js"), link("host", "/etc/passwd"), link("alias", "sub/low.js")))
		}), starling.MachineHealthy, inContainer, withAssets)
	}
	m.wantAssets("after an update", "v1 v2 low low 404 404 404", "v1", "v2", "sub/low", "alias", "deleted", "out", "host")
}

func TestTheFirstSwitchWaitsForTheIngressOnlyIfPagesCouldBreak(t *testing.T) {
	hosted := func(g *starling.Goal) { proxied(g); g.Deploy.Hosts = []string{"shop.example"} }
	for name, c := range map[string]struct {
		edit           func(*starling.Goal)
		visited, waits bool
	}{
		"with visitors":     {hosted, true, true},
		"without visitors":  {hosted, false, false},
		"without hosts":     {proxied, true, false},
		"with assets":       {func(g *starling.Goal) { hosted(g); withAssets(g) }, true, false},
		"after an approval": {func(g *starling.Goal) { hosted(g); withAssets(g); g.Deploy.Strategy.Approval = true }, true, true},
		"on one machine":    {func(g *starling.Goal) { hosted(g); g.Lone = true }, true, false},
		"a rollback":        {func(g *starling.Goal) { hosted(g); g.Priority = starling.MaxPriority }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			_, m := sharing(t)
			if m.deploy(filesWithAsset("v1"), starling.MachineHealthy, c.edit); c.visited {
				m.version()
			}
			began, waited := time.Now(), false
			seq := m.submit(filesWithAsset("v2"), c.edit)
			m.until("it has switched", func() bool {
				r := m.report()
				waited = waited || r.Remark.Cause == causeAwaitingIngress
				return r.Generation.Sequence == seq && r.State == starling.MachineHealthy
			})
			if took := time.Since(began); c.waits && took < cookieDelay || !c.waits && waited {
				t.Errorf("the switch took %s; it has waited: %t", took, waited)
			}
		})
	}
}
