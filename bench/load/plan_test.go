package load

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func testNodes(role starling.Role, count, regions int) (nodes []node) {
	for i := range count {
		nodes = append(nodes, node{fmt.Sprint(role, i), fmt.Sprint("r", i%regions+1), role})
	}
	return nodes
}

func TestMix(t *testing.T) {
	apps := planApps("load", 300)
	steps, got := planSteps(seeded(1), apps, 5000), map[stepKind]int{}
	for _, s := range steps {
		got[s.kind] += len(s.apps)
		if apps[s.apps[0]].monorepo != (s.kind == stepPush) {
			t.Fatalf("%v overlaps with pushes", s)
		}
	}
	if !maps.Equal(got, map[stepKind]int{stepCommit: 3000, stepPush: 750, stepBurst: 750, stepBad: 250, stepRollback: 250}) {
		t.Error(got)
	}
	if !reflect.DeepEqual(steps, planSteps(seeded(1), apps, 5000)) || reflect.DeepEqual(steps, planSteps(seeded(2), apps, 5000)) {
		t.Error("the seed does not determine the plan")
	}
}

func TestPlanHasTheRequestedSize(t *testing.T) {
	for apps := 1; apps < 30; apps++ {
		for want := 1; want < 60; want++ {
			got := 0
			for _, s := range planSteps(seeded(1), planApps("load", apps), want) {
				got += len(s.apps)
			}
			if got != want {
				t.Fatalf("%d apps: %d deployments, want %d", apps, got, want)
			}
		}
	}
}

func TestTargetsSelectThePlannedMachines(t *testing.T) {
	for _, size := range []struct{ regions, machines int }{{1, 1}, {1, 3}, {10, 3}, {3, 14}, {10, 100}} {
		apps, machines, homes := planApps("load", 300), testNodes(starling.RoleMachine, size.machines, size.regions), map[string]bool{}
		tags := placeApps(seeded(1), apps, machines)
		for _, a := range apps {
			homes[a.home] = true
			selector, err := starling.ParseSelector(a.targets)
			if err != nil {
				t.Fatal(err)
			}
			selected := slices.DeleteFunc(slices.Clone(machines), func(m node) bool { return !selector.Matches(&starling.Node{Region: m.region, Tags: tags[m.name]}) })
			if !slices.Equal(selected, a.machines) || len(selected) < min(5, size.machines) {
				t.Fatalf("%v: %s selects %v, planned %v", size, a.targets, selected, a.machines)
			}
		}
		if len(homes) != min(size.regions, size.machines) {
			t.Errorf("%v: homes %v", size, homes)
		}
	}
}

func TestFaultPlan(t *testing.T) {
	nodes := slices.Concat(testNodes(starling.RoleMachine, 100, 10), testNodes(starling.RoleWorker, 20, 10), testNodes(starling.RoleCache, 20, 10))
	for _, share := range []float64{0, 0.003, 0.05, 0.12} {
		faults := planFaults(seeded(1), nodes, allFaultKinds(), share, time.Minute, time.Hour)
		brokenHours := 0.0
		for i, f := range faults {
			brokenHours += (f.to - f.from).Hours()
			for _, earlier := range faults[:i] {
				if earlier.overlaps(f.from, f.to) && f.conflictsWith(earlier) || i < 5 && f.kind == earlier.kind || i < 3 && f.role == earlier.role {
					t.Fatalf("fault %d, %v, follows %v", i, f, earlier)
				}
			}
		}
		if got := brokenHours / float64(len(nodes)); math.Abs(got-share) > share/10 {
			t.Errorf("%g of the nodes are broken, want %g", got, share)
		}
	}
}
