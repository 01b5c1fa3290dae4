package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// groupBy returns the groups of items with equal keys, the largest first.
func groupBy[T any](all []T, key func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range all {
		k := key(item)
		if _, ok := index[k]; !ok {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	slices.SortStableFunc(groups, func(a, b []T) int { return cmp.Compare(len(b), len(a)) })
	return groups
}

// distinct returns the different names of items, sorted.
func distinct[T any](all []T, name func(T) string) (names []string) {
	for _, item := range all {
		names = append(names, name(item))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// deploymentSection counts active deployments by state, and lists the oldest first. ds is sorted newest first.
func deploymentSection(ds []*starling.Deployment, now time.Time) section {
	if len(ds) == 0 {
		return section{heading: "No active deployments"}
	}
	state := func(d *starling.Deployment) string {
		if d.Paused {
			return "paused"
		}
		return string(d.Phase)
	}
	var counts []string
	for _, g := range groupBy(ds, state) {
		counts = append(counts, fmt.Sprintf("%d %s", len(g), state(g[0])))
	}
	s := section{heading: countOf(len(ds), "active deployment") + ": " + strings.Join(counts, ", "), unit: "deployment"}
	for _, d := range slices.Backward(ds) {
		text := fmt.Sprintf("%s %s: %s, %s old", d.ID, d.App, state(d), shortTime(max(0, now.Sub(d.CreatedAt))))
		if n := &d.Machines; n.Target+n.Absent+n.Broken > 0 {
			text += ", healthy " + healthyCell(n)
		}
		s.items = append(s.items, summaryItem{text: text})
	}
	return s
}

func silentSection(regions []string) section {
	if len(regions) == 0 {
		return section{}
	}
	return section{heading: silentHeading(regions) + " (starling region list)"}
}

// appProblem is one problem of an app. Its region and hint may be empty.
type appProblem struct{ app, region, cause, hint string }

var digitsRE = regexp.MustCompile(`\d+`)

// appSection groups problems whose causes differ only in numbers, such as ports and durations.
func appSection(title string, all []appProblem) section {
	if len(all) == 0 {
		return section{}
	}
	appOf := func(p appProblem) string { return p.app }
	s := section{heading: title + ": " + countOf(len(distinct(all, appOf)), "app"), unit: "cause"}
	for _, g := range groupBy(all, func(p appProblem) string { return digitsRE.ReplaceAllString(p.cause, "") }) {
		item := summaryItem{g[0].app, g[0].hint}
		if apps := distinct(g, appOf); len(apps) > 1 {
			item = summaryItem{text: fmt.Sprintf("%d apps (%s)", len(apps), someNames(apps))}
		}
		if regions := distinct(g, func(p appProblem) string { return p.region }); regions[0] != "" {
			item.text += " in " + someNames(regions)
		}
		item.text += ": "
		if slices.ContainsFunc(g, func(p appProblem) bool { return p.cause != g[0].cause }) {
			item.text += "for example, "
		}
		item.text += g[0].cause
		s.items = append(s.items, item)
	}
	return s
}

func ailmentSection(ailments []starling.Ailment, outdatedSecrets map[string][]string) section {
	var all []appProblem
	for _, a := range ailments {
		p := appProblem{app: a.App, region: a.Region, cause: "no reason was reported"}
		if len(a.Samples) > 0 {
			p.cause = headline(a.Samples[0].Reason)
		}
		if secrets := outdatedSecrets[a.App]; len(secrets) > 0 {
			p.hint = outdatedSecretsText(a.App, secrets)
		} else if a.Rollback != "" {
			p.hint = "to roll back: " + a.Rollback
		}
		all = append(all, p)
	}
	return appSection("Unhealthy", all)
}

// censusProblemRE finds the region and the cause in a census problem about machines. Any other problem is its own cause.
var censusProblemRE = regexp.MustCompile(`^(\S+): (?:\S+|number of) machines? (?:.*: )?([^:]+)$`)

// onlyRollsOut reports whether an active deployment accounts for all machines that lack the wanted release.
func onlyRollsOut(s *starling.AppStatus) bool {
	if s.Next == nil || s.Next.Phase != starling.PhaseRollingOut || s.Condition != starling.ConditionUpdating {
		return false
	}
	expected := []starling.CensusReason{starling.CensusWaiting, starling.CensusFetching, starling.CensusSwitching}
	unexpected := func(g starling.MachineGroup) bool { return !slices.Contains(expected, g.Reason) }
	return !slices.ContainsFunc(s.Census.Regions, func(r starling.RegionCensus) bool {
		return r.Silent || r.Unknown+r.Unhealthy > 0 || slices.ContainsFunc(r.Others, unexpected)
	})
}

func divergenceSection(list *starling.AppStatusList) section {
	var all []appProblem
	for _, s := range slices.Concat(list.Apps, list.Deleted) {
		if !diverges(s) || onlyRollsOut(&s) {
			continue
		}
		for _, text := range s.Census.Problems {
			p := appProblem{app: s.Name, cause: text}
			if m := censusProblemRE.FindStringSubmatch(text); m != nil {
				p.region, p.cause = m[1], m[2]
			}
			if !strings.Contains(p.cause, " ") { // absent, switching or unhealthy
				p.cause = "machines are " + p.cause
			}
			all = append(all, p)
		}
	}
	return appSection("Needs attention", all)
}

func proxySection(list *starling.AppStatusList) section {
	var all []appProblem
	for _, s := range list.Apps {
		for _, r := range s.Regions {
			if r.ProxyErrors != nil {
				all = append(all, appProblem{app: s.Name, region: r.Name, cause: r.ProxyErrors.String()})
			}
		}
	}
	return appSection("Proxy errors", all)
}

func brokenName(n starling.BrokenNode) string { return n.Region + "/" + n.Node }

func groupByFault(all []starling.BrokenNode) [][]starling.BrokenNode {
	return groupBy(all, func(n starling.BrokenNode) string { return string(n.Fault) })
}

func brokenSection(regions []starling.RegionStatus) section {
	var total int
	var samples []starling.BrokenNode
	for _, r := range regions {
		total, samples = total+r.Broken, append(samples, r.BrokenSamples...)
	}
	if total == 0 {
		return section{}
	}
	s := section{heading: fmt.Sprintf("Broken nodes: %d (starling node list --state broken --all-regions)", total), unit: "cause"}
	for _, g := range groupByFault(samples) {
		text := g[0].Fault.Text() + ": " + someNames(distinct(g, brokenName))
		if total > len(samples) {
			text += fmt.Sprintf(", in a sample of %d", len(samples))
		}
		s.items = append(s.items, summaryItem{text: text})
	}
	return s
}

const maxDrainedNamed = 3

// drainedSection names machines of one region that get no releases, so that they are not forgotten after a repair.
func drainedSection(nodes []starling.NodeStatus) section {
	if len(nodes) == 0 {
		return section{}
	}
	names := distinct(nodes, func(n starling.NodeStatus) string { return n.Name })
	if len(names) > maxDrainedNamed {
		names = append(names[:maxDrainedNamed], "and more")
	}
	return section{heading: "Drained or cordoned in " + nodes[0].Region + ": " + strings.Join(names, ", ") + " (starling node undrain NAME)"}
}

// withoutBroken removes the warnings that brokenSection covers.
func withoutBroken(all []starling.Warning, regions []starling.RegionStatus) []starling.Warning {
	return slices.DeleteFunc(all, func(w starling.Warning) bool {
		i := slices.IndexFunc(regions, func(r starling.RegionStatus) bool { return r.Name == w.Region && r.Broken > 0 })
		if i >= 0 && (w.Kind == starling.WarningWorkerFull || w.Kind == starling.WarningCacheFull) {
			return slices.ContainsFunc(regions[i].BrokenSamples, func(n starling.BrokenNode) bool {
				return n.Node == w.Subject && n.Fault == starling.FaultDiskFull
			})
		}
		return i >= 0 && w.Kind == starling.WarningNodeBroken
	})
}

// warningSection shows the first warning of each kind.
func warningSection(all []starling.Warning) section {
	if len(all) == 0 {
		return section{}
	}
	s := section{unit: "kind"}
	var counts []string
	for _, g := range groupBy(all, func(w starling.Warning) string { return string(w.Kind) }) {
		text := g[0].Region + ": " + g[0].Text
		if len(g) > 1 {
			text += fmt.Sprintf(" (and %d similar in %s)", len(g)-1, someNames(distinct(g[1:], func(w starling.Warning) string { return w.Region })))
		}
		s.items, counts = append(s.items, summaryItem{text, g[0].Hint}), append(counts, fmt.Sprintf("%d %s", len(g), g[0].Kind))
	}
	s.heading = "Warnings: " + strings.Join(counts, ", ")
	return s
}
