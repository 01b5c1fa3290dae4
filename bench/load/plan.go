package load

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The mix, as shares of all deployments. The rest are single good commits.
const (
	pushShare     = 0.15
	burstShare    = 0.15
	rollbackShare = 0.05
	badShare      = 0.05

	burstCommits  = 3
	poolMachines  = 5  // the least that an app runs on, if there are that many
	monorepoEvery = 4  // one in this many apps is in the monorepo
	wideEvery     = 5  // one in this many apps spans regions, and one more has only tags to show its region
	programEvery  = 20 // one in this many apps runs a program; the others are files with a hook
)

// appPlan describes one app. Its home and machines are unknown in an existing cluster.
type appPlan struct {
	name, home, targets string
	machines            []node
	monorepo, program   bool
	serves              *starling.DeploySpec // nil: it has no visitors
}

// dependsOn reports whether the absence of a region may delay the app.
func (a *appPlan) dependsOn(region string) bool {
	return a.home == region || slices.ContainsFunc(a.machines, func(m node) bool { return m.region == region })
}

func planApps(prefix string, count int) []appPlan {
	apps := make([]appPlan, count)
	for i := range apps {
		apps[i] = appPlan{name: fmt.Sprintf("%s-%d", prefix, i+1), monorepo: i%monorepoEvery == monorepoEvery-1}
	}
	return apps
}

// placeApps gives apps their machines and homes, and returns each machine's tags. The machines must alternate between
// the regions. The monorepo's apps have one home, so that a push fills one build queue.
func placeApps(random *rand.Rand, apps []appPlan, machines []node) map[string]map[string]string {
	count := max(1, len(machines)/poolMachines)
	byRegion := slices.SortedStableFunc(slices.Values(machines), func(a, b node) int { return cmp.Compare(a.region, b.region) })
	tags := map[string]map[string]string{}
	for _, m := range machines {
		tags[m.name] = map[string]string{}
	}
	for key, order := range map[string][]node{"wide": machines, "local": byRegion} {
		for i, m := range order {
			tags[m.name][key] = fmt.Sprint("p", i*count/len(order))
		}
	}
	for i, turn := range random.Perm(len(apps)) {
		a, key, pool := &apps[i], "local", fmt.Sprint("p", turn%count)
		if i%wideEvery == 0 {
			key = "wide"
		}
		a.targets, a.program = key+" == "+pool, i%programEvery == 1
		a.machines = slices.DeleteFunc(slices.Clone(machines), func(m node) bool { return tags[m.name][key] != pool })
		oneRegion := !slices.ContainsFunc(a.machines, func(m node) bool { return m.region != a.machines[0].region })
		if oneRegion && i%wideEvery > 1 {
			a.targets += " && region == " + a.machines[0].region
		}
		a.home = a.machines[random.IntN(len(a.machines))].region
		if a.monorepo {
			a.home = machines[0].region
		}
	}
	return tags
}

type stepKind string

const (
	stepCommit   stepKind = "commit"
	stepPush     stepKind = "push" // one commit that changes every app of the monorepo
	stepBurst    stepKind = "burst"
	stepRollback stepKind = "rollback"
	stepBad      stepKind = "bad"
)

// step is one action of a user. An app takes part in one step at a time.
type step struct {
	kind stepKind
	apps []int // the index of each deployment's app
}

func firstReleases(apps int) []step {
	steps := make([]step, apps)
	for i := range steps {
		steps[i] = step{stepCommit, []int{i}}
	}
	return steps
}

// planSteps returns steps that make exactly the given number of deployments.
func planSteps(random *rand.Rand, apps []appPlan, deployments int) []step {
	var monorepo, single []int
	for i := range apps {
		if apps[i].monorepo {
			monorepo = append(monorepo, i)
		} else {
			single = append(single, i)
		}
	}
	left := deployments
	take := func(share float64, size int) int {
		if size == 0 {
			return 0
		}
		n := min(int(math.Round(share*float64(deployments)/float64(size))), left/size)
		left -= n * size
		return n
	}
	pushes := take(pushShare, len(monorepo))
	kinds := slices.Concat(slices.Repeat([]stepKind{stepBad}, take(badShare, 1)), slices.Repeat([]stepKind{stepBurst}, take(burstShare, burstCommits)),
		slices.Repeat([]stepKind{stepRollback}, take(rollbackShare, 1)), slices.Repeat([]stepKind{stepCommit}, take(1, 1)))
	var steps []step
	var updated []int                 // apps that have a release to roll back
	turns := random.Perm(len(single)) // apps take turns, so that a run does not end by waiting for the busiest one
	for n, i := range random.Perm(len(kinds)) {
		s := step{kinds[i], []int{single[turns[n%len(turns)]]}}
		switch {
		case s.kind == stepCommit:
			updated = append(updated, s.apps[0])
		case s.kind == stepBurst:
			s.apps = slices.Repeat(s.apps, burstCommits)
		case s.kind == stepRollback && len(updated) > 0:
			s.apps[0], updated = updated[len(updated)-1], updated[:len(updated)-1]
		}
		steps = append(steps, s)
	}
	for i := range pushes { // evenly spaced, because each waits for the previous one
		steps = slices.Insert(steps, i+(2*i+1)*len(kinds)/(2*pushes), step{stepPush, monorepo})
	}
	return steps
}
