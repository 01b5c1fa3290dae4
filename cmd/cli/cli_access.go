package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	transferWithin    = 30 * time.Second // timeout of a leadership transfer
	statePollInterval = 100 * time.Millisecond
	pollsPerRequest   = 50
)

// askConfirmation asks for confirmation at the terminal, and returns an error unless the answer is yes. Scripts pass --yes.
func askConfirmation(cmd *cobra.Command, question string) error {
	refused := &exitError{exitFailed, "nothing was changed: answer yes, or pass --yes"}
	if _, err := fmt.Fprintf(cmd.ErrOrStderr(), "%s [yes/no]\n", question); err != nil {
		return err
	}
	if f, ok := cmd.InOrStdin().(*os.File); ok && !isTerminal(f) {
		return refused
	}
	line, err := bufio.NewReader(cmdline.Stdin(cmd)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if word := strings.ToLower(strings.TrimSpace(line)); word != "yes" && word != "y" {
		return refused
	}
	return nil
}

func tokenRevokeCommand() *cobra.Command {
	var yes, onlyCopy bool
	c := apiCommand("revoke ID", "Revoke a token immediately", exactArgs(1), func(cmd *cobra.Command, c *client.Client, _ *apiFlags, args []string) error {
		if onlyCopy {
			return c.RevokeTokenCopy(cmd.Context(), args[0])
		}
		if !yes {
			tokens, err := c.Tokens(cmd.Context())
			if err != nil {
				return err
			}
			if !starling.LastOperator(tokens, args[0], time.Now()) {
				return c.RevokeToken(cmd.Context(), args[0])
			}
			if err := askConfirmation(cmd, args[0]+" is the last operator token. Without it, a new one can only be created with starling acl reset on a server. Revoke it?"); err != nil {
				return err
			}
		}
		return c.RevokeLastToken(cmd.Context(), args[0])
	})
	c.Flags().BoolVar(&yes, "yes", false, "do not ask, even if it is the last operator token")
	c.Flags().BoolVar(&onlyCopy, "copy", false, "revoke this region's copy of another region's token, which stays valid elsewhere")
	return c
}

func aclResetCommand() *cobra.Command {
	return apiCommand("reset DATA_DIR", "Recover access: create an operator token on the server at --addr, from its own host", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) (err error) {
			proof, file := rand.Text(), filepath.Join(args[0], starling.ResetFile)
			if _, err = os.Stat(filepath.Join(args[0], "raft")); err == nil { // readable by the server's user, if root writes it
				err = replaceFile(file, 0o644, copyFrom(strings.NewReader(starling.DigestOf([]byte(proof)).String())))
			}
			if err != nil {
				return &exitError{exitUsage, fmt.Sprintf("%v: specify a server's data_dir, and run this as the server's user or as root", err)}
			}
			t, err := c.WithTokens(nil).ResetToken(cmd.Context(), proof)
			err = showToken(cmd, a, t, err)
			if left := os.Remove(file); !errors.Is(left, fs.ErrNotExist) {
				err = errors.Join(err, left)
			}
			return err
		})
}

// staleCommand is apiCommand with a --stale flag, which reads the contacted server's local state.
func staleCommand(use, short string, args cobra.PositionalArgs, run func(*cobra.Command, *client.Client, *apiFlags, []string) error) *cobra.Command {
	var stale bool
	c := apiCommand(use, short, args, func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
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

// transferLeadership requests a transfer and polls for the new leader, because the old leader's response may be lost
// when it steps down.
func transferLeadership(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
	before, err := c.Leader(cmd.Context())
	if err != nil {
		return err
	}
	to := strings.Join(args, "")
	ctx, cancel := context.WithTimeout(cmd.Context(), transferWithin)
	defer cancel()
	var asked error
	for look := 0; ; look++ {
		if look%pollsPerRequest == 0 { // ask again: a different server may have won the election
			if asked = c.TransferLeadershipTo(ctx, to); asked != nil && !errors.Is(asked, starling.ErrUnavailable) {
				return asked
			}
		}
		now, err := c.Leader(ctx)
		if err == nil && now.Name != "" && (now.Name == to || to == "" && now.Name != before.Name) {
			if a.json {
				return printJSON(cmd.OutOrStdout(), now)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s leads region %s\n", now.Name, now.Region)
			return err
		}
		if retry.Sleep(ctx, statePollInterval) != nil {
			return errors.Join(fmt.Errorf("%s has not become leader after %s: see starling operator autopilot health --stale", cmp.Or(to, "another server"), transferWithin), asked)
		}
	}
}
