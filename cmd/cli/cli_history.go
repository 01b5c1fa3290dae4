package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func historyCommand() *cobra.Command {
	var diff, provenance bool
	var limit int
	var before string
	c := apiCommand("history APP [FROM TO]", "Show an app's deployment history; --diff FROM TO compares two deployments", cobra.ArbitraryArgs,
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			switch {
			case diff && len(args) == 3:
				d, err := c.Diff(cmd.Context(), args[0], args[1], args[2])
				if err != nil {
					return err
				}
				if a.json {
					return printJSON(cmd.OutOrStdout(), d)
				}
				return printDiff(cmd.OutOrStdout(), d)
			case provenance && !diff && len(args) == 1:
				p, err := c.Provenance(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if a.json {
					return printJSON(cmd.OutOrStdout(), p)
				}
				return printProvenance(cmd.OutOrStdout(), p)
			case !diff && len(args) == 1:
				all, err := c.History(cmd.Context(), args[0], before, limit)
				if err != nil {
					return err
				}
				defer noteOlderHistory(cmd, c, args[0], all, limit)
				if a.json {
					return printJSON(cmd.OutOrStdout(), all)
				}
				return printHistory(cmd.OutOrStdout(), all)
			}
			return &exitError{exitUsage, "expected an app; with --diff, an app and two deployments; with --provenance, a deployment"}
		})
	c.Flags().BoolVar(&diff, "diff", false, "compare the specs of two deployments and list the commits between them")
	c.Flags().BoolVar(&provenance, "provenance", false, "show who built and signed a deployment's artifact, and from which source")
	c.Flags().IntVar(&limit, "limit", 20, "deployments, 1000 at most")
	c.Flags().StringVar(&before, "before", "", "list the deployments before this one")
	return c
}

func printHistory(w io.Writer, all []starling.HistoryEntry) error {
	for i := range all {
		e := &all[i]
		what := "artifact " + e.Artifact.Short()
		if e.SHA != "" {
			what = "commit " + shortSHA(e.SHA)
		}
		if e.Ref != "" && e.SHA != "" {
			what += " (" + e.Ref + ")"
		} else if e.Ref != "" {
			what = e.Ref
		} else if e.Image != "" {
			what = "image " + e.Image
		}
		what += promotionText(e.Promotion)
		if e.RollbackOf != "" {
			what = "back to " + e.RollbackOf + ", " + what
		}
		if e.Order != "" {
			what = string(e.Order) + " of " + what
		}
		if e.Phase == starling.PhaseSucceeded && e.Order == "" && e.Release != 0 {
			what = wordingOf(w).choose(what, fmt.Sprintf("release %d, %s", e.Release, what))
		}
		from := fromText(e.From)
		if e.From != nil && e.From.Addr == "" {
			from = wordingOf(w).choose(from, "")
		}
		fmt.Fprintf(w, "%s  %s  %s  %s by %s%s\n", e.CreatedAt.Local().Format(time.DateTime), e.ID, e.Phase, what, e.Actor, from)
		fmt.Fprint(w, imageLine(e.Image, e.ImageDigest))
		if e.Reason != "" {
			fmt.Fprintf(w, "  reason: %s\n", indentReason(w, e.Reason))
		}
		if e.Approval != nil && e.Approval.Emergency != "" {
			fmt.Fprintf(w, "  EMERGENCY by %s, %s: %s\n", e.Approval.By, e.Approval.At.Local().Format(time.DateTime), e.Approval.Emergency)
		} else if e.Approval != nil {
			fmt.Fprintf(w, "  approved by %s, %s, plan %s\n", cmp.Or(strings.Join(e.ApprovedBy, " and "), e.Approval.By), e.Approval.At.Local().Format(time.DateTime), e.Approval.Plan.Short())
		}
		if err := printChanges(w, e.Changes); err != nil {
			return err
		}
		if e.Commits == nil {
			continue
		}
		if err := printCommits(w, e.Commits.Commits, e.Commits.Omitted); err != nil {
			return err
		}
		if e.Commits.Removed > 0 {
			fmt.Fprintf(w, "  removes %d previously deployed commits, compared with %s\n", e.Commits.Removed, shortSHA(e.Commits.Since))
		}
		if e.Commits.Problem != "" {
			fmt.Fprintf(w, "  commits since %s: %s\n", shortSHA(e.Commits.Since), e.Commits.Problem)
		}
	}
	return nil
}

func fromText(o *starling.Origin) string {
	if o == nil {
		return ""
	}
	s := " from " + orDash(o.Addr)
	if o.Agent != "" {
		s += " (" + o.Agent + ")"
	}
	return s
}

func printCommits(w io.Writer, commits []starling.Commit, omitted int) error {
	for _, c := range commits {
		if _, err := fmt.Fprintf(w, "  %s  %s  %s, %s\n", c.SHA, c.Subject, c.Author, c.At.Local().Format(time.DateTime)); err != nil {
			return err
		}
	}
	if omitted > 0 {
		_, err := fmt.Fprintf(w, "  and %d older commits\n", omitted)
		return err
	}
	return nil
}

func printDiff(w io.Writer, d *starling.DeploymentDiff) error {
	version := func(i int) string {
		if i < len(d.Images) && d.Images[i] != "" {
			return "image " + d.Images[i]
		}
		return "commit " + orDash(shortSHA(d.SHAs[i]))
	}
	fmt.Fprintf(w, "%s: %s (%s) → %s (%s)\n", d.App, d.From, version(0), d.To, version(1))
	if err := printChanges(w, d.Changes); err != nil {
		return err
	}
	if err := printCommits(w, d.Commits, 0); err != nil {
		return err
	}
	for _, id := range d.Gaps {
		if _, err := fmt.Fprintf(w, "  not all commits of %s are known\n", id); err != nil {
			return err
		}
	}
	return nil
}

func printProvenance(w io.Writer, p *starling.Provenance) error {
	return printTable(w, "WHAT\tVALUE", func(row func(...any)) {
		row("deployment", p.Deployment+" of "+p.App)
		row("commit", orDash(p.SHA))
		if a := p.Artifact; a != nil {
			row("artifact", a.Digest)
			row("build key", orDash(a.BuildKey))
			row("sandboxed", a.Sandboxed)
			if b := a.Built; b != nil {
				row("built for", b.Deployment)
				row("by worker", b.Worker)
				row("began", b.StartedAt.Local().Format(time.DateTime))
				row("ended", b.EndedAt.Local().Format(time.DateTime))
				row("command", p.Command)
			} else {
				row("pushed by", a.Actor)
			}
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
