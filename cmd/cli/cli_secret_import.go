package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func secretImportCommand() *cobra.Command {
	c := apiCommand("import [APP] FILE", "Set an app's secrets from a .env file (- for standard input)", exactArgs(2), importSecrets)
	c.Long = "Sets a secret for each NAME=VALUE in the file, and leaves other secrets unchanged. Values may be quoted and span lines.\n" +
		"$NAME is not expanded, and empty values are skipped. If the file has an error, nothing is set."
	return c
}

func importSecrets(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
	text, err := readInput(cmdline.Stdin(cmd), args[1])
	if err != nil {
		return usageError{err}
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
		return usageError{fmt.Errorf("%s: %w", inputName(args[1]), err)}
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
	return a.show(cmd, set, "SECRET\tVERSION", func(row func(...any)) {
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
