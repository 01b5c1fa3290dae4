// Package command has what all commands share. [API] makes a command that calls a server: it adds the connection flags,
// finds the app and its environment, and adds hints to errors.
package command

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/session"
)

// Flags are the flags of every command that calls the HTTP API; the environment
// gives their defaults.
type Flags struct {
	Config client.Config
	JSON   bool
}

// Register adds --addr, --ca-cert and --json to c, and returns c.
func (a *Flags) Register(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&a.Config.Addr, "addr", "", "server, e.g. https://starling.example:7470; separate several with commas for failover (STARLING_ADDR)")
	c.Flags().StringVar(&a.Config.CACert, "ca-cert", "", "CA certificate that verifies the server (STARLING_CACERT)")
	c.Flags().BoolVar(&a.JSON, "json", false, "print JSON")
	return c
}

// Client returns a client for the flags. Without STARLING_TOKEN it authenticates with a session, if there is one.
func (a *Flags) Client(env Env) (*client.Client, error) {
	fromEnv := env.ClientConfig()
	a.Config.Token = fromEnv.Token // from the environment only: a flag would show in process lists
	a.Config.ClientCert, a.Config.ClientKey = fromEnv.ClientCert, fromEnv.ClientKey
	c, err := client.New(a.Config)
	if err != nil {
		return nil, exit.With(exit.Usage, err.Error())
	}
	if a.Config.Token == "" {
		c = session.Attach(c, env)
	}
	return c, nil
}

// RunFunc does the work of a command that calls the HTTP API.
type RunFunc = func(cmd *cobra.Command, c *client.Client, a *Flags, args []string) error

// API is a command whose work is one function of the client.
func API(use, short string, args cobra.PositionalArgs, run RunFunc) *cobra.Command {
	var a Flags
	return a.Register(&cobra.Command{
		Use: use, Short: short, Args: allowLocalApp(args),
		RunE: func(cmd *cobra.Command, args []string) error {
			envFile := a.WithFailover(cmd, EnvOf(cmd.Context()))
			c, err := a.Client(EnvOf(cmd.Context()))
			if err != nil {
				return err
			}
			if cmd.Annotations[RetriesAnnotation] != "" {
				c = withRetries(cmd, c)
			}
			if args, err = withLocalApp(cmd, args); err != nil {
				return err
			}
			err = inEnvironment(cmd, c, args, func() error { return run(cmd, c, &a, args) })
			if err == nil && envFile != nil {
				saveServers(cmd, c, envFile)
			}
			return a.explain(cmd.Context(), suggestApp(cmd, c, args, err))
		},
	})
}

// Show prints v as JSON if asked, else as a table that fill writes.
func (a *Flags) Show(cmd *cobra.Command, v any, header string, fill func(row func(cells ...any))) error {
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), v)
	}
	return console.PrintTable(cmd.OutOrStdout(), header, fill)
}

// PollEvery is how often a waiting command asks for the state.
const PollEvery = 250 * time.Millisecond
