package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Plan shows a plan.
func (s Style) Plan(p *starling.Plan) string {
	w := new(strings.Builder)
	follows := "; nothing is running yet"
	if !p.Previous.Artifact.IsZero() {
		follows = fmt.Sprintf("; replaces release %d, artifact %s", p.Previous.Generation.Number(), p.Previous.Artifact.Short())
	}
	fmt.Fprintf(w, "%s: %s%s\n", p.App, plannedVersion(p)+PromotionText(p.Promotion), follows)
	if !p.Change {
		fmt.Fprintln(w, "  nothing would change")
	}
	if !p.ChangedTo.IsZero() {
		fmt.Fprintf(w, "  the app's spec has changed since this was submitted (it is at revision %d): this deployment continues with its original spec\n", p.Revision)
	}
	if p.Leaving > 0 {
		fmt.Fprintf(w, "  machines that would stop the app because they are no longer targets: %d\n", p.Leaving)
	}
	fmt.Fprint(w, imageLine(p.Image, p.ImageDigest))
	if i := p.ImageInfo; i != nil {
		fmt.Fprintf(w, "  layers: %d, %s in the registry\n", i.Layers, HumanBytes(i.LayerBytes))
	}
	fmt.Fprintf(w, "  bytes: artifact %s, new on each machine %s (%s)\n", HumanBytes(p.Bytes.Artifact), HumanBytes(p.Bytes.New), p.Bytes.Basis)
	if p.Copies != nil {
		fmt.Fprintf(w, "  files: %s\n", p.Copies)
	}
	fmt.Fprintf(w, "  strategy: gate %s, waves %s, bake %s, max_failed %s", p.Strategy.Gate, strings.Join(p.Strategy.Waves, " "), p.Strategy.Bake, p.Strategy.MaxFailed)
	if limit := p.Strategy.MaxUnavailable; limit != "" {
		fmt.Fprint(w, ", max_unavailable ", limit)
	}
	fmt.Fprintln(w)
	fmt.Fprintf(w, "  runs as: %s\n", runsAs(p))
	for _, s := range p.Switches {
		fmt.Fprintf(w, "  switch: %s\n", switchText(s))
	}
	fmt.Fprintf(w, "  hash: %s\n\n", p.ID)
	regions := s.Table("REGION\tMACHINES\tABSENT\tHOLD IT\tPLACED\tSTOP IT", func(row func(...any)) {
		for _, r := range p.Regions {
			if r.Machines < 0 {
				row(r.Name, "no answer", "-", "-", r.Placed, "-")
				continue
			}
			row(r.Name, r.Machines, r.Absent, r.Held, r.Placed, r.Leaving)
		}
	})
	w.WriteString(regions + "\n" + s.stageTable(p))
	if p.WindowsMS > 0 {
		fmt.Fprintf(w, "of the total, about %s are health windows, bakes and analysis, and %s are work\n", MS(p.WindowsMS), MS(p.TotalMS-p.WindowsMS))
	}
	if !s.Terminal || !p.Previous.Artifact.IsZero() { // before the first release, every setting is a change
		w.WriteString(s.Changes(p.Changes))
	}
	for _, wait := range p.WaitsFor {
		fmt.Fprintf(w, "waits for: %s\n", wait.Text)
	}
	return w.String() + Warnings(p.Warnings)
}

// plannedVersion says what a plan deploys.
func plannedVersion(p *starling.Plan) string {
	what := "the running release"
	switch {
	case !p.Artifact.IsZero() && p.SHA != "":
		what = "commit " + ShortSHA(p.SHA) + ", artifact " + p.Artifact.Short()
	case !p.Artifact.IsZero():
		what = "artifact " + p.Artifact.Short()
	case p.Image != "":
		what = "image " + p.Image + ", to be imported"
	case p.Ref != "" && p.SHA == "":
		what = p.Ref + ", to be resolved and built"
	case p.SHA != "":
		what = "commit " + ShortSHA(p.SHA) + ", to be built"
	}
	return what
}

// switchText says how a process will be replaced.
func switchText(s starling.SwitchPlan) string {
	label, order := "", "the previous release stops first"
	if s.Process != "" {
		label = "process " + s.Process + ": "
	}
	if s.Overlap {
		order = "releases overlap"
	}
	return fmt.Sprintf("%s%s, %s (%s); %s", label, s.Method, order, s.Reason, s.Connections)
}

// runsAs says as whom a plan's release runs.
func runsAs(p *starling.Plan) string {
	switch {
	case p.Container:
		return "the container's user, which has no privileges on the host"
	case p.User != "":
		return "user " + p.User
	case len(p.Users) == 0:
		return "the app's own user, or the agent's where that is not root or sets machine.app_users = false"
	}
	var out []string
	for _, user := range slices.Sorted(maps.Keys(p.Users)) {
		who := "user " + user
		if user == starling.OwnUser {
			who = "a dedicated unprivileged user"
		}
		out = append(out, fmt.Sprintf("%s (machines: %d)", who, p.Users[user]))
	}
	return strings.Join(out, ", ")
}

func (s Style) stageTable(p *starling.Plan) string {
	return s.Table("STAGE\tABOUT\tFROM", func(row func(...any)) {
		for _, stage := range p.Stages {
			row(stage.Stage, MS(stage.MS), basisText(stage))
		}
		row("total", MS(p.TotalMS), "")
	})
}

// basisText says where an estimate comes from.
func basisText(e starling.StageEstimate) string {
	return map[string]string{
		"app": fmt.Sprintf("the app's last %d", e.Of), "all": fmt.Sprintf("the last %d of all apps", e.Of),
		"spec": "the spec", "links": "measured throughput", "queue": "the builds ahead of it", "none": "no data",
	}[e.Basis]
}

// shownChange is how many bytes of one side of a changed field are shown.
const shownChange = 200

// Changes shows fields of a spec that differ.
func (s Style) Changes(changes []starling.FieldChange) string {
	side := func(s string) string {
		if s == "" {
			return "(not set)"
		}
		return starling.Clip(s, shownChange)
	}
	var b strings.Builder
	for _, c := range changes {
		old := s.paint(red, side(c.Old)) + " → "
		if s.Terminal && c.Old == "" {
			old = "+ "
		}
		fmt.Fprintf(&b, "  %s: %s%s\n", c.Field, old, s.paint(green, side(c.New)))
	}
	return b.String()
}
