// Package console writes what commands print, and asks their questions. It knows whether a stream is a terminal, a pipe or
// a file. Package view makes the text.
package console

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

// StyleOf examines where w leads. It enables colour on a terminal that supports it, unless NO_COLOR is set.
func StyleOf(w io.Writer) view.Style {
	f, ok := w.(*os.File)
	if !ok || !IsTerminal(f) {
		return view.Style{}
	}
	style := view.Style{Terminal: true, Colour: os.Getenv("NO_COLOR") == "" && CanDraw(f)}
	if columns, rows, err := term.GetSize(int(f.Fd())); err == nil {
		style.Rows, style.Columns = rows, columns
	}
	return style
}

// Style is the style of a command's standard output.
func Style(cmd *cobra.Command) view.Style {
	style := StyleOf(cmd.OutOrStdout())
	style.Verbose = IsVerbose(cmd)
	return style
}

// Show writes text to a command's standard output.
func Show(cmd *cobra.Command, text string) error { return Write(cmd.OutOrStdout(), text) }

// Write writes text to w, unless it is empty.
func Write(w io.Writer, text string) error {
	if text == "" {
		return nil
	}
	_, err := io.WriteString(w, text)
	return err
}

// PrintTable prints tab-separated cells as aligned columns.
func PrintTable(w io.Writer, header string, fill func(row func(cells ...any))) error {
	return Write(w, StyleOf(w).Table(header, fill))
}

// ForWriter makes a log's text safe for w if that is a terminal. Files and pipes get the text unchanged.
func ForWriter(w io.Writer, text string) string {
	if f, ok := w.(*os.File); ok && IsTerminal(f) {
		return view.EscapeControls(text)
	}
	return text
}

// AddVerboseFlag gives a command a short form of its result. See IsVerbose.
func AddVerboseFlag(c *cobra.Command) {
	c.Flags().Bool("verbose", false, "show timings, transferred bytes and log indexes, as when the output is not a terminal")
}

// IsVerbose reports whether a result includes timings, transferred bytes and log indexes. Scripts parse those, so they
// are left out only on a terminal or with --verbose=false.
func IsVerbose(cmd *cobra.Command) bool {
	if flag := cmd.Flags().Lookup("verbose"); flag != nil && flag.Changed {
		return flag.Value.String() == "true"
	}
	return !WritesToTerminal(cmd.OutOrStdout())
}

// IsMergedOutput reports whether standard output and standard error go to the same pipe or file, as after 2>&1.
func IsMergedOutput(cmd *cobra.Command) bool {
	out, outIsFile := cmd.OutOrStdout().(*os.File)
	other, otherIsFile := cmd.ErrOrStderr().(*os.File)
	if !outIsFile || !otherIsFile || IsTerminal(out) {
		return false
	}
	a, errA := out.Stat()
	b, errB := other.Stat()
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// Notes returns the writer for warnings and advice: standard error, unless that would corrupt the output of --json or --quiet.
// A command that follows a deployment writes its progress there anyway, so it keeps its notes.
func Notes(cmd *cobra.Command) io.Writer {
	follows := cmd.Flag("detach") != nil && !FlagIsTrue(cmd, "detach")
	parsed := FlagIsTrue(cmd, "json") || FlagIsTrue(cmd, "quiet")
	if parsed && !follows && IsMergedOutput(cmd) {
		return io.Discard
	}
	return cmd.ErrOrStderr()
}

// FlagIsTrue reports whether the command has a switch of this name that is on.
func FlagIsTrue(cmd *cobra.Command, name string) bool {
	flag := cmd.Flag(name)
	return flag != nil && flag.Value.String() == "true"
}

// Note writes one line to Notes(cmd). It is advice, so a failed write does not fail the command.
func Note(cmd *cobra.Command, format string, args ...any) {
	_, _ = fmt.Fprintln(Notes(cmd), view.OneLine(fmt.Sprintf(format, args...)))
}

// PrintWarnings prints each warning on a line of its own.
func PrintWarnings(w io.Writer, warnings []string) error { return Write(w, view.Warnings(warnings)) }

var plainWordRE = regexp.MustCompile(`^[\w@+:,./-]+$`)

// ShellWord quotes a word, if necessary, so that it can be pasted into a shell.
func ShellWord(word string) string {
	switch {
	case plainWordRE.MatchString(word):
		return word
	case runtime.GOOS == "windows":
		return `"` + word + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
