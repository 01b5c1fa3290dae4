package operatorcmd

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxKeyFileBytes = 1 << 10

func keyringCommand(generate *cobra.Command) *cobra.Command {
	return command.Group("keyring", "Manage the gossip keys", generate,
		command.API("list", "Show which keys the region's servers, caches and workers have", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
				ring, err := c.Keyring(cmd.Context())
				if err != nil {
					return err
				}
				return showKeyring(cmd, a, ring)
			}),
		keyStepCommand(starling.KeyInstall, "Install an additional decryption key on all members"),
		keyStepCommand(starling.KeyUse, "Encrypt with an installed key; cell keys and stored secrets are updated too"),
		keyStepCommand(starling.KeyRemove, "Remove a key from all members; keep a copy for older backups"))
}

func keyStepCommand(step starling.KeyStep, short string) *cobra.Command {
	c := command.API(string(step)+" KEY", short, command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
		key, err := readKeyArgument(cmdline.Stdin(cmd), args[0])
		if err != nil {
			return exit.BadInput(err)
		}
		ring, err := c.ChangeKeyring(cmd.Context(), starling.KeyringChange{Step: step, Key: key})
		if err != nil {
			return err
		}
		return showKeyring(cmd, a, ring)
	})
	c.Long = short + ".\nKEY is a file with the key, - for standard input, the key itself, or the ID that list shows."
	return c
}

// readKeyArgument returns a key or key ID from the file that arg names, from standard input, or from arg itself.
func readKeyArgument(in io.Reader, arg string) (string, error) {
	if arg != "-" {
		f, err := os.Open(arg)
		if _, notKey := base64.StdEncoding.DecodeString(arg); errors.Is(err, fs.ErrNotExist) && notKey == nil { // an ID is base64 too
			return arg, nil
		}
		if err != nil {
			return "", err
		}
		defer f.Close() // only read
		in = f
	}
	text, err := input.Read(arg, io.LimitReader(in, maxKeyFileBytes))
	return string(text), err
}

func showKeyring(cmd *cobra.Command, a *command.Flags, ring *starling.Keyring) error {
	of := func(n int) string { return fmt.Sprintf("%d/%d", n, ring.Members) }
	err := a.Show(cmd, ring, "KEY\tINSTALLED\tIN USE\tIN AGENT FILES", func(row func(...any)) {
		for _, k := range ring.Keys {
			row(k.ID, of(k.Installed), of(k.InUse), of(k.Configured))
		}
	})
	for _, w := range ring.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	return err
}

func reseal(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	r, err := c.Reseal(cmd.Context())
	if err != nil {
		return err
	}
	console.Note(cmd, "note: a restore needs the current key; unless it is saved already, run `starling cluster save-keys DIR` on one server")
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), r)
	}
	if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%d sealed anew\n", r.Resealed); err != nil || len(r.Closed) == 0 {
		return err
	}
	return fmt.Errorf("the leader has no key for these; set them again, or add their key to seal_key_file:\n  %s", strings.Join(r.Closed, "\n  "))
}
