package appcmd

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Secret returns `starling secret`.
func Secret() *cobra.Command {
	var file string
	set := command.API("set [APP] NAME", "Set a secret from standard input or a file", command.ExactArgs(2),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			in := cmdline.Stdin(cmd)
			if tty := console.TerminalOf(cmd.InOrStdin()); tty != nil && file == "" {
				if err := starling.CheckName("app", args[0]); err != nil { // as in secret set NAME VALUE
					return starling.Advise(err, "the value is not an argument: give only the secret's name, and type the value at the prompt")
				}
				line, err := console.ReadWithoutEcho(cmd.Context(), tty, cmd.ErrOrStderr(), "Value of "+args[1]+", which is not shown: ")
				if err != nil {
					return err
				}
				in = bytes.NewReader(line)
			}
			value, err := readSecret(in, file)
			if err != nil {
				return err
			}
			if input.Marked(value) {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: the value begins with a byte-order mark, which the app will receive too: if it is text, save it as plain UTF-8 and set it again")
			}
			s, err := c.SetSecret(cmd.Context(), args[0], args[1], value)
			if err != nil {
				return err
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), s)
			}
			then := "the next deployment of " + args[0] + " will use it"
			if console.WritesToTerminal(cmd.OutOrStdout()) {
				then += "; " + command.RollOutAdvice(args[0])
			}
			if !s.Named {
				then = "the app file for " + args[0] + " does not list it yet: add secrets = [" + fmt.Sprintf("%q", s.Name) + "] in deploy"
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is set, version %d; %s\n", s.Name, s.Version, then)
			return err
		})
	set.Flags().StringVar(&file, "file", "", "read the value from this file, unchanged")
	set.Long = "Stores an encrypted value for the machines that run the app. It cannot be displayed again. It is read from standard input, " +
		"without its final newline, or from --file. An argument would be visible to other users of the computer.\n\n" +
		"Running releases keep the value that they were deployed with: deploy again to roll out the new one."
	return command.Group("secret", "Manage secrets", set, secretImportCommand(),
		command.API("list [APP]", "List an app's secrets, without their values", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
				secrets, err := c.Secrets(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Show(cmd, secrets, "SECRET\tVERSION\tSET\tBY\tIN THE APP'S FILE", func(row func(...any)) {
					for _, s := range secrets {
						named := "no"
						if s.Named {
							named = "yes"
						}
						row(s.Name, s.Version, s.SetAt.Format(time.DateTime), s.Actor, named)
					}
				})
			}),
		command.API("delete [APP] NAME", "Delete a secret that is no longer in use", command.ExactArgs(2),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
				return c.DeleteSecret(cmd.Context(), args[0], args[1])
			}))
}

// readSecret returns the content of a file, or of in without the newline at its end.
func readSecret(in io.Reader, file string) ([]byte, error) {
	if file != "" {
		f, err := fileio.Open(in, file)
		if err != nil {
			return nil, err
		}
		defer f.Close() // only read
		in = f
	}
	value, err := io.ReadAll(io.LimitReader(in, starling.MaxSecretBytes+2))
	if err != nil {
		return nil, fmt.Errorf("read the secret: %w", err)
	}
	if file == "" {
		value = bytes.TrimSuffix(bytes.TrimSuffix(value, []byte("\n")), []byte("\r"))
	}
	switch {
	case len(value) == 0:
		return nil, starling.WithHint("value", "pass it on standard input, or use --file", "is empty: the secret was not changed")
	case len(value) > starling.MaxSecretBytes:
		return nil, starling.Invalidf("value", "is longer than %d bytes", starling.MaxSecretBytes)
	}
	return value, nil
}

func secretImportCommand() *cobra.Command {
	c := command.API("import [APP] FILE", "Set an app's secrets from a .env file (- for standard input)", command.ExactArgs(2), importSecrets)
	c.Long = "Sets a secret for each NAME=VALUE in the file, and leaves other secrets unchanged. Values may be quoted and span lines.\n" +
		"${NAME} refers to an earlier line, except in single quotes. Empty values are skipped. If the file has an error, nothing is set."
	return c
}

func importSecrets(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	text, err := fileio.Read(cmdline.Stdin(cmd), args[1])
	if err != nil {
		return exit.BadInput(err)
	}
	variables, err := input.ParseDotenv(string(text))
	if err == nil {
		variables = slices.DeleteFunc(variables, func(v input.Variable) bool {
			if v.Value == "" {
				cmd.PrintErrf("warning: skipped %s, which is empty\n", v.Name)
			}
			return v.Value == ""
		})
		err = checkSecrets(variables)
	}
	if err != nil {
		return exit.BadInput(fmt.Errorf("%s: %w", fileio.Name(args[1]), err))
	}
	var set []*starling.SecretStatus
	var unused []string
	for _, v := range variables {
		s, err := c.SetSecret(cmd.Context(), args[0], v.Name, []byte(v.Value))
		if err != nil {
			return fmt.Errorf("set %s, after %d of %d secrets: %w", v.Name, len(set), len(variables), err)
		}
		if set = append(set, s); !s.Named {
			unused = append(unused, strconv.Quote(s.Name))
		}
	}
	if len(unused) > 0 {
		cmd.PrintErrf("hint: to use them, add these to secrets in the deploy block: [%s]\n", strings.Join(unused, ", "))
	}
	return a.Show(cmd, set, "SECRET\tVERSION", func(row func(...any)) {
		for _, s := range set {
			row(s.Name, s.Version)
		}
	})
}

func checkSecrets(variables []input.Variable) error {
	if n := len(variables); n == 0 || n > starling.MaxSecretsPerApp {
		return fmt.Errorf("found %d values; 1 to %d can be imported", n, starling.MaxSecretsPerApp)
	}
	for _, v := range variables {
		if err := starling.CheckSecretName("name", v.Name); err != nil {
			return err
		}
		if len(v.Value) > starling.MaxSecretBytes {
			return fmt.Errorf("%s is longer than %d bytes", v.Name, starling.MaxSecretBytes)
		}
	}
	return nil
}
