package command

import (
	"fmt"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
)

// Group returns a command that only holds others.
func Group(use, short string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(subs...)
	return c
}

// AtMostOneArg is cobra.MaximumNArgs(1) with the exit code of a usage error.
func AtMostOneArg(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return exit.With(exit.Usage, fmt.Sprintf("expected at most one argument, got %d: %s", len(args), cmd.UseLine()))
	}
	return nil
}

// ExactArgs is cobra.ExactArgs with the exit code of a usage error.
func ExactArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return exit.With(exit.Usage, fmt.Sprintf("wrong number of arguments: expected %d, got %d: %s", n, len(args), cmd.UseLine()))
		}
		return nil
	}
}

// DeploymentRE is how servers name deployments. An app may have such a name: then it is the deployment's log that is meant.
var DeploymentRE = regexp.MustCompile(`^d-[a-z2-7]{12}$`)
