package cli

import (
	"fmt"
	"regexp"

	"github.com/spf13/cobra"
)

// group returns a command that only holds others.
func group(use, short string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(subs...)
	return c
}

// atMostOneArg is cobra.MaximumNArgs(1) with the exit code of a usage error.
func atMostOneArg(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return &exitError{exitUsage, fmt.Sprintf("expected at most one argument, got %d: %s", len(args), cmd.UseLine())}
	}
	return nil
}

// exactArgs is cobra.ExactArgs with the exit code of a usage error.
func exactArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return &exitError{exitUsage, fmt.Sprintf("wrong number of arguments: expected %d, got %d: %s", n, len(args), cmd.UseLine())}
		}
		return nil
	}
}

// deploymentRE is how servers name deployments. An app may have such a name: then it is the deployment's log that is meant.
var deploymentRE = regexp.MustCompile(`^d-[a-z2-7]{12}$`)
