package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Overview is what the summary of status shows.
type Overview struct {
	Active          []*starling.Deployment // newest first
	OmitActive      bool                   // a table has shown them
	Apps            starling.AppStatusList
	Ailments        []starling.Ailment
	OutdatedSecrets map[string][]string // by app
	Regions         []starling.RegionStatus
	Warnings        []starling.Warning
	Drained         []starling.NodeStatus
	FullCommand     string // lists everything
}

// Overview groups problems by cause, and fits them on one screen.
func (s Style) Overview(o *Overview, now time.Time) string {
	var active section
	if !o.OmitActive {
		active = deploymentSection(o.Active, now)
	}
	sections := []section{
		active, silentSection(o.Apps.Unheard), revertingSection(&o.Apps), ailmentSection(o.Ailments, o.OutdatedSecrets), brokenSection(o.Regions),
		divergenceSection(&o.Apps), appSection("Proxy errors", proxyProblems(&o.Apps)), drainedSection(o.Drained),
		warningSection(withoutBroken(o.Warnings, o.Regions)), {heading: ObjectStoreText(o.Regions)},
	}
	size := screenSize{rows: minSummaryRows, columns: 80}
	if s.Columns > 0 {
		size = screenSize{min(max(s.Rows-1, minSummaryRows), maxSummaryRows), max(s.Columns, minSummaryColumns)}
	}
	return size.render(sections, "Everything: "+o.FullCommand+"   One app: starling why APP", s)
}

func revertingSection(list *starling.AppStatusList) section {
	var all []appProblem
	for _, s := range list.Apps {
		if s.Reverting != nil {
			all = append(all, appProblem{app: s.Name, cause: "machines are returning to the previous release; no rollback is needed"})
		}
	}
	return appSection("Reverting", all)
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
		if blocked := blockedBy(d); blocked != "" {
			text += "; " + blocked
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

// appSection groups problems whose causes differ only in numbers, such as ports and durations.
func appSection(title string, all []appProblem) section {
	if len(all) == 0 {
		return section{}
	}
	appOf := func(p appProblem) string { return p.app }
	s := section{heading: title + ": " + countOf(len(Distinct(all, appOf)), "app"), unit: "cause"}
	for _, g := range groupBy(all, func(p appProblem) string { return withoutDigits(p.cause) }) {
		item := summaryItem{g[0].app, g[0].hint}
		if apps := Distinct(g, appOf); len(apps) > 1 {
			item = summaryItem{text: fmt.Sprintf("%d apps (%s)", len(apps), someNames(apps))}
		}
		if regions := Distinct(g, func(p appProblem) string { return p.region }); regions[0] != "" {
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
			p.cause = OneLine(a.Samples[0].Failure().Headline())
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
		if !Diverges(s) || onlyRollsOut(&s) {
			continue
		}
		for _, p := range s.Census.ProblemDetails {
			all = append(all, appProblem{app: s.Name, region: p.Region, cause: censusCause(p)})
		}
	}
	return appSection("Needs attention", all)
}

// censusCause leaves out the numbers and names of machines, so that apps can share a line.
func censusCause(p starling.CensusProblem) string {
	switch p.Reason {
	case "":
		return p.Text
	case starling.CensusAbsent, starling.CensusSwitching, starling.CensusUnhealthy:
		return "machines are " + p.Reason.Text()
	}
	return p.Reason.Text()
}

func proxyProblems(list *starling.AppStatusList) (all []appProblem) {
	for _, s := range list.Apps {
		for _, r := range s.Regions {
			if r.ProxyErrors != nil {
				all = append(all, appProblem{app: s.Name, region: r.Name, cause: r.ProxyErrors.String()})
			}
		}
	}
	return all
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
		text := g[0].Fault.Text() + ": " + someNames(Distinct(g, brokenName))
		if total > len(samples) {
			text += fmt.Sprintf(", in a sample of %d", len(samples))
		}
		item := summaryItem{text: text}
		if slices.ContainsFunc(g, starling.BrokenNode.IsFullMachine) {
			item.hint = starling.FullMachineHint
		}
		s.items = append(s.items, item)
	}
	return s
}

// MaxDrainedNamed bounds the drained machines that an overview names.
const MaxDrainedNamed = 3

// drainedSection names machines of one region that get no releases, so that they are not forgotten after a repair.
func drainedSection(nodes []starling.NodeStatus) section {
	if len(nodes) == 0 {
		return section{}
	}
	names := Distinct(nodes, func(n starling.NodeStatus) string { return n.Name })
	if len(names) > MaxDrainedNamed {
		names = append(names[:MaxDrainedNamed], "and more")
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
			text += fmt.Sprintf(" (and %d similar in %s)", len(g)-1, someNames(Distinct(g[1:], func(w starling.Warning) string { return w.Region })))
		}
		s.items, counts = append(s.items, summaryItem{text, g[0].Hint}), append(counts, fmt.Sprintf("%d %s", len(g), g[0].Kind))
	}
	s.heading = "Warnings: " + strings.Join(counts, ", ")
	return s
}
