package regions_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

const twoComparisons = 70 * time.Second

// rival describes a region's app named web. Without an ID it is stored as by an earlier release.
type rival struct {
	id, program               string
	secret, released, stopped bool
}

type rivalWorld struct{ *servertest.FarWorld }

// withRivals creates web in ap and in us during a partition, and ends it. eu follows us.
func withRivals(t *testing.T, ap, us rival, test func(*testing.T, rivalWorld)) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := rivalWorld{servertest.NewFarWorld(t)}
		w.Isolated.Store("ap")
		time.Sleep(15 * time.Second)
		w.create("ap", ap)
		w.create("us", us)
		w.Isolated.Store("")
		test(t, w)
	})
}

func (w rivalWorld) propose(region string, typ raftfsm.Type, payload any) {
	w.T.Helper()
	if _, err := w.Server(region).Replica.Propose(w.Ctx, "ann", typ, payload); err != nil {
		w.T.Fatal(err)
	}
}

func (w rivalWorld) create(region string, r rival) {
	app := starling.App{Name: "web", ID: r.id, Deploy: starling.DeploySpec{Run: []string{"./app" + r.program}}}
	w.propose(region, raftfsm.TypeAppApply, raftfsm.AppApply{App: app})
	if r.secret {
		w.propose(region, raftfsm.TypeSecretSet, raftfsm.SecretSet{App: "web", Name: "KEY", Sealed: []byte(region)})
	}
	if r.released {
		artifact := starling.Artifact{Digest: starling.DigestOf([]byte(region)), App: "web", Bytes: 1, Files: 1, Chunks: 1}
		w.propose(region, raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: artifact})
		w.propose(region, raftfsm.TypeSubmit, raftfsm.Submit{ID: "d-" + region, App: "web", Artifact: artifact.Digest, Regions: []string{region}})
		if region != "us" { // the other regions' caches only copy
			time.Sleep(time.Second)
			w.propose(region, raftfsm.TypePlaced, raftfsm.Placed{ID: "d-" + region, Placing: starling.Placing{Name: region, Placed: true}})
		}
		w.succeeds(region, "d-"+region)
	}
	if r.stopped {
		w.order(region, starling.OrderStop, starling.OrderOptions{})
	}
}

func (w rivalWorld) succeeds(region, id string) {
	w.T.Helper()
	var d *starling.Deployment
	if !w.Server(region).Replica.WaitView(w.Ctx, 20*time.Second, func(v raftfsm.View) bool {
		d, _ = v.Deployment(id)
		return d.Phase == starling.PhaseSucceeded
	}) {
		w.T.Fatalf("%s is %s in %+v: %s", id, d.Phase, d.Regions, d.Reason)
	}
}

func (w rivalWorld) order(region string, order starling.Order, o starling.OrderOptions) {
	w.T.Helper()
	d, _, err := w.Server(region).Deploy.Order(w.Ctx, "ann", "web", order, o, "", starling.Origin{})
	if err != nil {
		w.T.Fatal(err)
	}
	w.succeeds(region, d.ID)
}

// content returns a region's records of web, without what a new epoch changes.
func (w rivalWorld) content(region string) string {
	v := w.Server(region).Replica.View()
	all := []any{v.HomeOf("web"), v.Secrets("web"), v.Releases("web")}
	if a, ok := v.App("web"); ok {
		all = append(all, a.SpecDigest())
	}
	if g, ok := v.Goal("web"); ok && !g.Artifact.IsZero() {
		all = append(all, g.Deployment, g.Artifact, g.Deploy, g.Stage, g.Lineage, g.Deleted, g.Wipe)
	}
	return servertest.Text(w.T, all)
}

func (w rivalWorld) wantContent(want string, regions ...string) {
	w.T.Helper()
	for _, region := range regions {
		if got := w.content(region); got != want {
			w.T.Fatalf("%s has %s\nwant %s", region, got, want)
		}
	}
}

func (w rivalWorld) conflicts(region string) []starling.Warning {
	return slices.DeleteFunc(w.Server(region).Status.Warnings(), func(x starling.Warning) bool { return x.Kind != starling.WarningNameConflict })
}

func TestRivalIsDisplacedIfItIsNewOrLosesNothing(t *testing.T) {
	for name, loser := range map[string]rival{
		"no release":    {program: "2"},
		"same settings": {released: true},
		"has an ID":     {id: "a-2", program: "2", secret: true, released: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRivals(t, rival{secret: true, released: true}, loser, func(_ *testing.T, w rivalWorld) {
				want := w.content("ap")
				time.Sleep(twoComparisons)
				w.wantContent(want, "ap", "eu", "us")
			})
		})
	}
}

func TestLegacyRivalsStayUntilOneIsDeleted(t *testing.T) {
	for name, apps := range map[string][2]rival{
		"secrets":           {{secret: true, released: true}, {secret: true, released: true}},
		"other settings":    {{released: true}, {program: "2", released: true}},
		"winner is stopped": {{released: true, stopped: true}, {released: true}},
		"winner is new":     {{id: "a-1", released: true}, {secret: true}},
	} {
		for drop, keep := range map[string]string{"ap": "us", "us": "ap"} {
			t.Run(name+", delete in "+drop, func(t *testing.T) {
				withRivals(t, apps[0], apps[1], func(t *testing.T, w rivalWorld) {
					dropped, kept := w.content(drop), w.content(keep)
					time.Sleep(twoComparisons)
					w.wantContent(dropped, drop)
					w.wantContent(kept, keep)
					if n := w.Rafts[drop].Written(raftfsm.TypeRepair); n > 0 {
						t.Errorf("%d repairs have raised the level in use", n)
					}
					servertest.Contains(t, fmt.Sprint(w.conflicts("eu")), "two homes, "+drop+" and "+keep,
						"delete that of "+drop+" with its secrets: `starling app delete web --force --addr ")

					w.order(drop, starling.OrderDelete, starling.OrderOptions{Force: true, Data: true})
					time.Sleep(10 * time.Second)
					w.wantContent(kept, "ap", "eu", "us")
					if left := w.conflicts("eu"); len(left) > 0 {
						t.Errorf("warnings remain: %v", left)
					}
				})
			})
		}
	}
}

func TestClaimSparesALegacyAppOfAThirdRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := rivalWorld{servertest.NewFarWorld(t)}
		w.Isolated.Store("us")
		w.create("us", rival{secret: true})
		w.create("ap", rival{})
		w.create("eu", rival{})
		want := w.content("us")
		time.Sleep(twoComparisons)
		servertest.Contains(t, fmt.Sprint(w.conflicts("ap")), "upgrade or reconnect us")
		w.Isolated.Store("")
		time.Sleep(twoComparisons)
		w.wantContent(want, "us")
		w.order("ap", starling.OrderDelete, starling.OrderOptions{})
		time.Sleep(twoComparisons)
		w.order("eu", starling.OrderDelete, starling.OrderOptions{})
		time.Sleep(twoComparisons)
		w.wantContent(want, "ap", "eu", "us")
	})
}
