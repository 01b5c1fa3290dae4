package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/starlingdeploy/starling/cmd/cli/view"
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

var plainWordRE = regexp.MustCompile(`^[\w@+:,./-]+$`)

// shellWord quotes a word, if necessary, so that it can be pasted into a shell.
func shellWord(word string) string {
	switch {
	case plainWordRE.MatchString(word):
		return word
	case runtime.GOOS == "windows":
		return `"` + word + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
