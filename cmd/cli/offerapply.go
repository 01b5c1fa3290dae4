package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// mayOfferApply is false if the command line names the app. Released versions ask nothing then, and
// scripts under `ssh -t` or `docker run -it` would wait for an answer forever.
func mayOfferApply(cmd *cobra.Command) bool {
	return cmd.Flags().NArg() == 0 && !flagIsTrue(cmd, "json") && terminalOf(cmd.InOrStdin()) != nil && writesToTerminal(cmd.ErrOrStderr())
}

// offerApply shows how this directory's app file differs from the applied app, and applies it if the user agrees.
func offerApply(cmd *cobra.Command, c *client.Client, name string) error {
	ctx, w := cmd.Context(), cmd.ErrOrStderr()
	src, apps, err := readAppFile(ctx, appFileName)
	i := slices.IndexFunc(apps, func(a starling.App) bool { return a.Name == name })
	if i < 0 {
		return err
	}
	app := apps[i]
	revision, changes, err := readRevision(ctx, c, &app)
	if errors.Is(err, starling.ErrUnavailable) || errors.Is(err, starling.ErrForbidden) {
		return nil // the submission retries, and needs another permission
	} else if err != nil {
		return err
	}
	creates := *revision == 0
	question := fmt.Sprintf("%s differs from the applied app %s:\n%sapply it before deploying?", appFileName, name, styleOf(w).Changes(changes))
	if creates {
		question = fmt.Sprintf("app %s does not exist yet; create it from %s?", name, appFileName)
	} else if len(changes) == 0 {
		return nil
	}
	if yes, err := askYesNo(w, cmdline.Stdin(cmd), question); ctx.Err() != nil {
		return &exitError{exitInterrupted, "interrupted: nothing was submitted"}
	} else if !yes {
		return err
	}
	if err := checkNoOrphanedApps(ctx, c, appFileName, apps, blockOf(&app)); err != nil {
		return err
	}
	applied, err := c.ApplyApp(ctx, app, revision)
	if err != nil {
		return fmt.Errorf("app %s: %w", name, explainMissingCredentials(&app, err))
	}
	return errors.Join(printApplied(w, &apiFlags{}, applied, nil), warnOfApplied(cmd, c, app, applied, changes, creates), printZeroWarnings(cmd, appFileName, src))
}
