package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/appcheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Exit codes of plan: what it found, as terraform's and nomad's plan tell it.
const (
	exitChange = 1
	exitNoPlan = 255
)

func planCommand() *cobra.Command {
	var req starling.PlanRequest
	var artifact, file string
	c := apiCommand("plan APP", "Show what deploy would do; exits 0 if nothing would change, 1 if something would, 255 for an error", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			req.App = args[0]
			if file == "" && !a.json {
				if err := printWarnings(notesOf(cmd), unappliedChanges(cmd.Context(), c, req.App)); err != nil {
					return &codeError{err, exitNoPlan}
				}
			}
			change, err := plan(cmd, c, a, &req, artifact, file)
			if err != nil {
				return &codeError{err, exitNoPlan}
			}
			if change {
				return &exitError{exitChange, ""}
			}
			return nil
		})
	f := c.Flags()
	f.StringVar(&req.SHA, "sha", "", "commit to build (default: HEAD of the repository in this directory, or else the running release)")
	f.StringVar(&req.Ref, "ref", "", "tag, branch or short id to build instead of a full SHA")
	f.StringVar(&artifact, "artifact", "", "digest of an existing artifact to deploy")
	f.StringVar(&req.Image, "image", "", "container image from the app's source.image; a worker inspects it, which requires the right to deploy")
	f.StringVar(&file, "file", "", "app file, as if it had been applied before (- for standard input)")
	f.StringVar(&req.PromoteFrom, "from", "", "a promotion from this environment")
	f.IntVar(&req.Priority, "priority", 0, "0 to 100; higher goes first")
	return c
}

func plan(cmd *cobra.Command, c *client.Client, a *apiFlags, req *starling.PlanRequest, artifact, file string) (change bool, err error) {
	if req.Artifact, err = starling.ParseDigest(artifact); err != nil {
		return false, fmt.Errorf("--artifact: %w", err)
	}
	apps, err := appsToPlan(cmd, c, file, req.App)
	if err != nil {
		return false, err
	}
	if len(apps) > 1 && req.PromoteFrom != "" {
		return false, errors.New("--from applies to one environment: specify it with --env")
	}
	var errs []error
	for i := range apps {
		own := *req
		if len(apps) > 1 && apps[i].Environment.PromotionsOnly() { // the commit is for the others
			own.SHA, own.Ref, own.Image, own.Artifact = "", "", "", starling.Digest{}
		}
		if i > 0 && !a.json {
			fmt.Fprintln(cmd.OutOrStdout())
		}
		changes, err := planApp(cmd, c, a, own, &apps[i], file)
		change, errs = change || changes, append(errs, err)
	}
	return change, errors.Join(errs...)
}

// planApp prints the plan of an app, which is a file's if there is one.
func planApp(cmd *cobra.Command, c *client.Client, a *apiFlags, req starling.PlanRequest, app *starling.App, file string) (change bool, err error) {
	if req.App = app.Name; file != "" {
		req.Spec = app
	}
	if req.SHA == "" && req.Ref == "" && req.Image == "" && req.Artifact.IsZero() && req.PromoteFrom == "" && !app.Environment.PromotionsOnly() {
		if sha, err := headSHA(cmd.Context()); err == nil {
			req.SHA = sha
		}
	}
	p, err := c.Plan(cmd.Context(), req)
	if err != nil {
		return false, err
	}
	if a.json {
		return p.Change, errors.Join(printJSON(cmd.OutOrStdout(), p), printWarnings(notesOf(cmd), appcheck.Warnings(app, p)))
	}
	if !p.Previous.Artifact.IsZero() {
		defer showWrittenFiles(cmd, c, p.App)
	}
	err = errors.Join(printPlan(cmd.OutOrStdout(), p), printHigherDefaults(cmd.ErrOrStderr(), p),
		printWarnings(notesOf(cmd), append(appcheck.Warnings(app, p), uncommittedChanges(cmd.Context(), req.SHA, req.Ref)...)))
	if err != nil || file == "" {
		return p.Change, err
	}
	file = shellWord(file)
	if e := app.Environment; e != nil {
		file += " --env " + e.Name
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "\nto apply the file only if the app has not changed in the meantime:\n  starling app apply --check-revision %d %s\n", p.Revision, file)
	return p.Change, err
}

// plannedVersion says what a plan deploys.
func plannedVersion(p *starling.Plan) string {
	what := "the running release"
	switch {
	case !p.Artifact.IsZero() && p.SHA != "":
		what = "commit " + shortSHA(p.SHA) + ", artifact " + p.Artifact.Short()
	case !p.Artifact.IsZero():
		what = "artifact " + p.Artifact.Short()
	case p.Image != "":
		what = "image " + p.Image + ", to be imported"
	case p.Ref != "" && p.SHA == "":
		what = p.Ref + ", to be resolved and built"
	case p.SHA != "":
		what = "commit " + shortSHA(p.SHA) + ", to be built"
	}
	return what
}

// printPlan shows a plan.
func printPlan(w io.Writer, p *starling.Plan) error {
	follows := "; nothing is running yet"
	if !p.Previous.Artifact.IsZero() {
		follows = fmt.Sprintf("; replaces release %d, artifact %s", p.Previous.Generation.Number(), p.Previous.Artifact.Short())
	}
	fmt.Fprintf(w, "%s: %s%s\n", p.App, plannedVersion(p)+promotionText(p.Promotion), follows)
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
		fmt.Fprintf(w, "  layers: %d, %s in the registry\n", i.Layers, humanBytes(i.LayerBytes))
	}
	fmt.Fprintf(w, "  bytes: artifact %s, new on each machine %s (%s)\n", humanBytes(p.Bytes.Artifact), humanBytes(p.Bytes.New), p.Bytes.Basis)
	if p.Copies != nil {
		fmt.Fprintf(w, "  files: %s\n", p.Copies)
	}
	fmt.Fprintf(w, "  strategy: gate %s, waves %s, bake %s, max_failed %s\n", p.Strategy.Gate, strings.Join(p.Strategy.Waves, " "), p.Strategy.Bake, p.Strategy.MaxFailed)
	fmt.Fprintf(w, "  runs as: %s\n", runsAs(p))
	if p.Defaults != 0 {
		fmt.Fprintf(w, "  defaults: %s\n", p.Defaults.Describe())
	}
	for _, s := range p.Switches {
		fmt.Fprintf(w, "  switch: %s\n", switchText(s))
	}
	fmt.Fprintf(w, "  hash: %s\n\n", p.ID)
	err := printTable(w, "REGION\tMACHINES\tABSENT\tHOLD IT\tPLACED\tSTOP IT", func(row func(...any)) {
		for _, r := range p.Regions {
			if r.Machines < 0 {
				row(r.Name, "no answer", "-", "-", r.Placed, "-")
				continue
			}
			row(r.Name, r.Machines, r.Absent, r.Held, r.Placed, r.Leaving)
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(w)
	if err := printStages(w, p); err != nil {
		return err
	}
	if err := printChanges(w, p.Changes); err != nil {
		return err
	}
	for _, wait := range p.WaitsFor {
		if _, err := fmt.Fprintf(w, "waits for: %s\n", wait.Text); err != nil {
			return err
		}
	}
	return printWarnings(w, p.Warnings)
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
		return "the app's user on each machine: the agent's user, unless machine.app_users assigns a dedicated one"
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

func printStages(w io.Writer, p *starling.Plan) error {
	words := map[string]string{
		"app": "the app's last %d", "all": "the last %d of all apps", "spec": "the spec", "links": "measured throughput",
		"queue": "the builds ahead of it", "none": "no data",
	}
	return printTable(w, "STAGE\tABOUT\tFROM", func(row func(...any)) {
		for _, s := range p.Stages {
			from := words[s.Basis]
			if strings.Contains(from, "%d") {
				from = fmt.Sprintf(from, s.Of)
			}
			row(s.Stage, ms(s.MS), from)
		}
		row("total", ms(p.TotalMS), "")
	})
}

// shownChange is how many bytes of one side of a changed field are shown.
const shownChange = 200

// printChanges shows fields of a spec that differ.
func printChanges(w io.Writer, changes []starling.FieldChange) error {
	side := func(s string) string {
		if s == "" {
			return "(not set)"
		}
		return starling.Clip(s, shownChange)
	}
	colours := paletteOf(w)
	for _, c := range changes {
		if _, err := fmt.Fprintf(w, "  %s: %s → %s\n", c.Field, colours.paint(red, side(c.Old)), colours.paint(green, side(c.New))); err != nil {
			return err
		}
	}
	return nil
}

func approveCommand() *cobra.Command {
	var hash, reason string
	c := apiCommand("approve ID", "Approve a deployment; on a terminal, shows its plan and asks first", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			plan, err := starling.ParseDigest(hash)
			if err != nil {
				return &exitError{exitUsage, "--plan: " + err.Error()}
			}
			if stderr, ok := cmd.ErrOrStderr().(*os.File); ok && plan.IsZero() && terminalOf(cmd.InOrStdin()) != nil && isTerminal(stderr) {
				p, err := c.DeploymentPlan(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if err := confirmPlan(cmd.ErrOrStderr(), cmdline.Stdin(cmd), p); err != nil {
					return err
				}
				plan = p.ID
			}
			var d *starling.Deployment
			if cmd.Flags().Changed("emergency") {
				d, err = c.Emergency(cmd.Context(), args[0], plan, reason)
			} else {
				d, err = c.Approve(cmd.Context(), args[0], plan)
			}
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(cmd.OutOrStdout(), d)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n%s", d.ID, d.Phase, approvalLines(d))
			return err
		})
	c.Flags().StringVar(&hash, "plan", "", "hash of the plan that you reviewed; fails if the plan has changed")
	c.Flags().StringVar(&reason, "emergency", "", "roll out without the missing approvals, and record this `reason`")
	return c
}

// confirmPlan shows a plan and asks; an error if the answer is no.
func confirmPlan(w io.Writer, in io.Reader, p *starling.Plan) error {
	if err := printPlan(w, p); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nlet %s roll out? [y/N] ", p.Deployment)
	line, err := bufio.NewReader(io.LimitReader(in, 80)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the answer: %w", err)
	}
	if line = strings.ToLower(strings.TrimSpace(line)); line != "y" && line != "yes" {
		return &exitError{exitCancelled, "not approved"}
	}
	return nil
}
