package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// styleOf examines where w leads. It enables colour on a terminal that supports it, unless NO_COLOR is set.
func styleOf(w io.Writer) view.Style {
	f, ok := w.(*os.File)
	if !ok || !isTerminal(f) {
		return view.Style{}
	}
	style := view.Style{Terminal: true, Colour: os.Getenv("NO_COLOR") == "" && canDraw(f)}
	if columns, rows, err := term.GetSize(int(f.Fd())); err == nil {
		style.Rows, style.Columns = rows, columns
	}
	return style
}

// outputStyle is the style of a command's standard output.
func outputStyle(cmd *cobra.Command) view.Style {
	style := styleOf(cmd.OutOrStdout())
	style.Verbose = isVerbose(cmd)
	return style
}

// show writes text to a command's standard output.
func show(cmd *cobra.Command, text string) error { return write(cmd.OutOrStdout(), text) }

func write(w io.Writer, text string) error {
	if text == "" {
		return nil
	}
	_, err := io.WriteString(w, text)
	return err
}

// printTable prints tab-separated cells as aligned columns.
func printTable(w io.Writer, header string, fill func(row func(cells ...any))) error {
	return write(w, styleOf(w).Table(header, fill))
}

// forWriter makes a log's text safe for w if that is a terminal. Files and pipes get the text unchanged.
func forWriter(w io.Writer, text string) string {
	if f, ok := w.(*os.File); ok && isTerminal(f) {
		return view.EscapeControls(text)
	}
	return text
}

// addVerboseFlag gives a command a short form of its result. See isVerbose.
func addVerboseFlag(c *cobra.Command) {
	c.Flags().Bool("verbose", false, "show timings, transferred bytes and log indexes, as when the output is not a terminal")
}

// isVerbose reports whether a result includes timings, transferred bytes and log indexes. Scripts parse those, so they
// are left out only on a terminal or with --verbose=false.
func isVerbose(cmd *cobra.Command) bool {
	if flag := cmd.Flags().Lookup("verbose"); flag != nil && flag.Changed {
		return flag.Value.String() == "true"
	}
	return !writesToTerminal(cmd.OutOrStdout())
}

// isMergedOutput reports whether standard output and standard error go to the same pipe or file, as after 2>&1.
func isMergedOutput(cmd *cobra.Command) bool {
	out, outIsFile := cmd.OutOrStdout().(*os.File)
	other, otherIsFile := cmd.ErrOrStderr().(*os.File)
	if !outIsFile || !otherIsFile || isTerminal(out) {
		return false
	}
	a, errA := out.Stat()
	b, errB := other.Stat()
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// notesOf returns the writer for warnings and advice: standard error, unless that would corrupt the output of --json or --quiet.
// A command that follows a deployment writes its progress there anyway, so it keeps its notes.
func notesOf(cmd *cobra.Command) io.Writer {
	follows := cmd.Flag("detach") != nil && !flagIsTrue(cmd, "detach")
	parsed := flagIsTrue(cmd, "json") || flagIsTrue(cmd, "quiet")
	if parsed && !follows && isMergedOutput(cmd) {
		return io.Discard
	}
	return cmd.ErrOrStderr()
}

func flagIsTrue(cmd *cobra.Command, name string) bool {
	flag := cmd.Flag(name)
	return flag != nil && flag.Value.String() == "true"
}

// note writes one line to notesOf(cmd). It is advice, so a failed write does not fail the command.
func note(cmd *cobra.Command, format string, args ...any) {
	_, _ = fmt.Fprintln(notesOf(cmd), view.OneLine(fmt.Sprintf(format, args...)))
}

func printWarnings(w io.Writer, warnings []string) error { return write(w, view.Warnings(warnings)) }

// warnOfSpec prints the warnings of a plan for an applied app, and of the settings in its file.
// It ignores a failure to plan: deploying warns too.
func warnOfSpec(ctx context.Context, w io.Writer, api *client.Client, written starling.App, applied *starling.App) error {
	written.Home = applied.Home
	p, err := api.Plan(ctx, starling.PlanRequest{App: applied.Name, Spec: applied})
	if err != nil {
		return printWarnings(w, appcheck.Warnings(&written, nil))
	}
	return printWarnings(w, append(p.Warnings, appcheck.Warnings(&written, p)...))
}

const (
	maxPageEntries      = 1000 // the largest limit that servers accept
	defaultPageEntries  = 100  // of deployments, without a limit
	defaultAuditEntries = 50
	recentDeployments   = 50 // listed by status --all
)

// activeDeployments returns all active deployments that were created before the given one, if any, newest first.
func activeDeployments(ctx context.Context, c *client.Client, app, before string) ([]*starling.Deployment, error) {
	all := []*starling.Deployment{}
	for {
		page, err := c.Deployments(ctx, starling.DeploymentFilter{App: app, Active: true, Before: before, Limit: maxPageEntries})
		if all = append(all, page...); err != nil || len(page) < maxPageEntries {
			return all, err
		}
		before = page[len(page)-1].ID
	}
}

// statusDeployments returns the active deployments, and with finished also the newest others.
func statusDeployments(cmd *cobra.Command, c *client.Client, app string, finished bool) ([]*starling.Deployment, error) {
	if !finished {
		return activeDeployments(cmd.Context(), c, app, "")
	}
	recent, err := c.Deployments(cmd.Context(), starling.DeploymentFilter{App: app, Limit: recentDeployments + 1})
	if err != nil || len(recent) <= recentDeployments {
		return recent, err
	}
	recent = recent[:recentDeployments]
	note(cmd, "showing the newest %d deployments and all active ones; starling history APP lists more", recentDeployments)
	older, err := activeDeployments(cmd.Context(), c, app, recent[len(recent)-1].ID)
	return slices.Concat(recent, older), err
}

// noteOlderHistory says how to continue a page of history, if the limit has truncated it.
func noteOlderHistory(cmd *cobra.Command, c *client.Client, app string, page []starling.HistoryEntry, limit int) {
	if limit <= 0 {
		limit = defaultPageEntries
	}
	if len(page) < limit {
		return
	}
	last := page[len(page)-1].ID
	if older, err := c.History(cmd.Context(), app, last, 1); err != nil {
		note(cmd, "cannot check for more deployments: %v", err)
	} else if len(older) > 0 {
		note(cmd, "there are more deployments: starling history %s --before %s%s", app, last, serverFlags(cmd))
	}
}

// auditPage returns the entries that f selects, and whether the limit may have truncated them.
func auditPage(ctx context.Context, c *client.Client, f starling.AuditFilter) (page []starling.AuditEntry, more bool, err error) {
	limit := cmp.Or(f.Limit, defaultAuditEntries)
	if limit > 0 && limit < maxPageEntries {
		f.Limit = limit + 1
	}
	if page, err = c.AuditEntries(ctx, f); err != nil || limit < 0 {
		return page, false, err
	}
	return page[:min(len(page), limit)], len(page) >= f.Limit, nil
}

// maxTypedBytes is a terminal's line length limit. The terminal silently drops further input.
const maxTypedBytes = 4094

// terminalOf returns in as a file if it is a terminal, or else nil.
func terminalOf(in io.Reader) *os.File {
	if f, ok := in.(*os.File); ok && isTerminal(f) {
		return f
	}
	return nil
}

// isTerminal reports whether f is a terminal, which /dev/null and other devices are not.
func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func writesToTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isTerminal(f)
}

// canDraw reports whether f is a terminal that obeys escape sequences.
func canDraw(f *os.File) bool {
	return isTerminal(f) && os.Getenv("TERM") != "dumb" && enableEscapes(f)
}

// readWithoutEcho prompts for a line at a terminal, with echo turned off.
func readWithoutEcho(ctx context.Context, tty *os.File, ask io.Writer, question string) (line []byte, err error) {
	show, err := hideTyping(tty)
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	defer func() {
		_, askErr := fmt.Fprintln(ask)
		err = errors.Join(err, show(), askErr)
	}()
	if _, err := fmt.Fprint(ask, question); err != nil {
		return nil, err
	}
	line, err = bufio.NewReader(cmdline.Interruptible(ctx, tty)).ReadBytes('\n')
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case len(line) > maxTypedBytes:
		return nil, starling.WithHint("value", "use --file to read it from a file", "exceeds the terminal's line length limit")
	}
	return line, nil
}

// askYesNo takes any answer but y or yes for no.
func askYesNo(w io.Writer, in io.Reader, question string) (bool, error) {
	if err := write(w, question+" [y/N] "); err != nil {
		return false, err
	}
	line, err := bufio.NewReader(io.LimitReader(in, 80)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes", nil
}
