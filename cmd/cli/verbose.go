package cli

import (
	"os"

	"github.com/spf13/cobra"
)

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
