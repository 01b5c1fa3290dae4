package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Regional is an API with the flag --region.
func Regional(use, short string, args cobra.PositionalArgs, run RunFunc) *cobra.Command {
	var region string
	c := API(use, short, args, func(cmd *cobra.Command, c *client.Client, a *Flags, args []string) (err error) {
		if cmd.Flags().Changed("region") {
			if c, err = c.InRegion(cmd.Context(), region); err != nil {
				return err
			}
		}
		return run(cmd, c, a, args)
	})
	c.Flags().StringVar(&region, "region", "", "region to use (default: the server's)")
	return c
}

// Stale is API with a --stale flag, which reads the contacted server's local state.
func Stale(use, short string, args cobra.PositionalArgs, run RunFunc) *cobra.Command {
	var stale bool
	c := API(use, short, args, func(cmd *cobra.Command, c *client.Client, a *Flags, args []string) error {
		if stale {
			return run(cmd, c.Stale(), a, args)
		}
		err := run(cmd, c, a, args)
		if e, ok := errors.AsType[*client.Error](err); ok && errors.Is(e, starling.ErrUnavailable) {
			return fmt.Errorf("%w; use --stale to read the contacted server's local state", err)
		}
		return err
	})
	c.Flags().BoolVar(&stale, "stale", false, "use the contacted server's own state, which needs no leader")
	return c
}
