package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// notesOf returns the writer for warnings and advice: standard error, unless that would corrupt JSON output.
// A command that follows a deployment writes its progress there anyway, so it keeps its notes.
func notesOf(cmd *cobra.Command) io.Writer {
	follows := cmd.Flag("detach") != nil && !flagIsTrue(cmd, "detach")
	if flagIsTrue(cmd, "json") && !follows && isMergedOutput(cmd) {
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
	_, _ = fmt.Fprintln(notesOf(cmd), oneLine(fmt.Sprintf(format, args...)))
}
