package view

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// History lists deployments with what each has changed.
func (s Style) History(all []starling.HistoryEntry) string {
	var b strings.Builder
	for i := range all {
		e := &all[i]
		from := fromText(e.From)
		if e.From != nil && e.From.Addr == "" {
			from = s.choose(from, "")
		}
		fmt.Fprintf(&b, "%s  %s  %s  %s by %s%s\n", e.CreatedAt.Local().Format(time.DateTime), e.ID, e.Phase, s.deployedText(e), e.Actor, from)
		b.WriteString(imageLine(e.Image, e.ImageDigest) + s.choose("", failedWorkerLine(e.FailedWorker)))
		if s.Terminal && e.State != "" {
			fmt.Fprintf(&b, "  %s\n", stateFact(e.State, e.Rejection))
		}
		if e.Reason != "" {
			fmt.Fprintf(&b, "  reason: %s\n", s.indented(e.Reason))
		}
		if e.Approval != nil && e.Approval.Emergency != "" {
			fmt.Fprintf(&b, "  EMERGENCY by %s, %s: %s\n", e.Approval.By, e.Approval.At.Local().Format(time.DateTime), e.Approval.Emergency)
		} else if e.Approval != nil {
			fmt.Fprintf(&b, "  approved by %s, %s, plan %s\n", cmp.Or(strings.Join(e.ApprovedBy, " and "), e.Approval.By), e.Approval.At.Local().Format(time.DateTime), e.Approval.Plan.Short())
		}
		b.WriteString(s.Changes(e.Changes))
		if e.Commits == nil {
			continue
		}
		b.WriteString(commitLines(e.Commits.Commits, e.Commits.Omitted))
		if e.Commits.Removed > 0 {
			fmt.Fprintf(&b, "  removes %d previously deployed commits, compared with %s\n", e.Commits.Removed, ShortSHA(e.Commits.Since))
		}
		if e.Commits.Problem != "" {
			fmt.Fprintf(&b, "  commits since %s: %s\n", ShortSHA(e.Commits.Since), e.Commits.Problem)
		}
	}
	return b.String()
}

// deployedText names what a deployment has deployed.
func (s Style) deployedText(e *starling.HistoryEntry) string {
	what := "artifact " + e.Artifact.Short()
	switch {
	case e.Ref != "" && e.SHA != "":
		what = "commit " + ShortSHA(e.SHA) + " (" + e.Ref + ")"
	case e.Ref != "":
		what = e.Ref
	case e.Image != "":
		what = "image " + e.Image
	case e.SHA != "":
		what = "commit " + ShortSHA(e.SHA)
	}
	what += PromotionText(e.Promotion)
	if e.RollbackOf != "" {
		what = "back to " + e.RollbackOf + ", " + what
	}
	if e.Order != "" {
		return string(e.Order) + " of " + what
	}
	if s.Terminal && e.Phase == starling.PhaseSucceeded && e.Release != 0 {
		return fmt.Sprintf("release %d, %s", e.Release, what)
	}
	return what
}

func fromText(o *starling.Origin) string {
	if o == nil {
		return ""
	}
	s := " from " + OrDash(o.Addr)
	if o.Agent != "" {
		s += " (" + o.Agent + ")"
	}
	return s
}

func commitLines(commits []starling.Commit, omitted int) string {
	var b strings.Builder
	for _, c := range commits {
		fmt.Fprintf(&b, "  %s  %s  %s, %s\n", c.SHA, c.Subject, c.Author, c.At.Local().Format(time.DateTime))
	}
	if omitted > 0 {
		fmt.Fprintf(&b, "  and %d older commits\n", omitted)
	}
	return b.String()
}

// Diff compares two deployments.
func (s Style) Diff(d *starling.DeploymentDiff) string {
	version := func(i int) string {
		if i < len(d.Images) && d.Images[i] != "" {
			return "image " + d.Images[i]
		}
		return "commit " + OrDash(ShortSHA(d.SHAs[i]))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s (%s) → %s (%s)\n", d.App, d.From, version(0), d.To, version(1))
	b.WriteString(s.Changes(d.Changes) + commitLines(d.Commits, d.Omitted))
	if removed := len(d.Removed) + d.RemovedOmitted; removed > 0 {
		fmt.Fprintf(&b, "  removes %s:\n", countOf(removed, "commit"))
	}
	for line := range strings.Lines(commitLines(d.Removed, d.RemovedOmitted)) {
		b.WriteString("  - " + strings.TrimPrefix(line, "  "))
	}
	for _, id := range d.Gaps {
		fmt.Fprintf(&b, "  not all commits of %s are known\n", id)
	}
	if d.Problem != "" {
		fmt.Fprintf(&b, "  the commits cannot be compared: %s\n", OneLine(d.Problem))
	}
	return b.String()
}

// Provenance says who built and signed an artifact.
func (s Style) Provenance(p *starling.Provenance) string {
	return s.Table("WHAT\tVALUE", func(row func(...any)) {
		row("deployment", p.Deployment+" of "+p.App)
		row("commit", OrDash(p.SHA))
		if a := p.Artifact; a != nil {
			row("artifact", a.Digest)
			row("build key", OrDash(a.BuildKey))
			row("sandboxed", a.Sandboxed)
			if b := a.Built; b != nil {
				row("built for", b.Deployment)
				row("by worker", b.Worker)
				row("began", b.StartedAt.Local().Format(time.DateTime))
				row("ended", b.EndedAt.Local().Format(time.DateTime))
				if p.Dockerfile != "" {
					row("dockerfile", p.Dockerfile)
				} else {
					row("command", p.Command)
				}
			} else {
				row("pushed by", a.Actor)
			}
		}
		if p.Engine != "" {
			row("engine", p.Engine)
		}
		for _, image := range p.BaseImages {
			row("base image", image)
		}
		if s := p.Signature; s != nil {
			row("signed by", fmt.Sprintf("%s %v", s.By, s.Roles))
			row("key", s.Key)
			row("signed at", s.At.Local().Format(time.DateTime))
		}
		if p.Problem != "" {
			row("problem", p.Problem)
		}
	})
}
