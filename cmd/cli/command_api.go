package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
)

// apiFlags are the flags of every command that calls the HTTP API; the environment
// gives their defaults.
type apiFlags struct {
	cfg  client.Config
	json bool
}

func (a *apiFlags) register(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&a.cfg.Addr, "addr", "", "server, e.g. https://starling.example:7470; separate several with commas for failover (STARLING_ADDR)")
	c.Flags().StringVar(&a.cfg.CACert, "ca-cert", "", "CA certificate that verifies the server (STARLING_CACERT)")
	c.Flags().BoolVar(&a.json, "json", false, "print JSON")
	return c
}

func (a *apiFlags) client(env Env) (*client.Client, error) {
	fromEnv := env.clientConfig()
	a.cfg.Token = fromEnv.Token // from the environment only: a flag would show in process lists
	a.cfg.ClientCert, a.cfg.ClientKey = fromEnv.ClientCert, fromEnv.ClientKey
	c, err := client.New(a.cfg)
	if err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	if a.cfg.Token == "" {
		c = withSession(c, env)
	}
	return c, nil
}

// apiCommand is a command whose work is one function of the client.
func apiCommand(use, short string, args cobra.PositionalArgs, run func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error) *cobra.Command {
	var a apiFlags
	return a.register(&cobra.Command{
		Use: use, Short: short, Args: allowLocalApp(args),
		RunE: func(cmd *cobra.Command, args []string) error {
			envFile := a.withFailover(cmd, envOf(cmd.Context()))
			c, err := a.client(envOf(cmd.Context()))
			if err != nil {
				return err
			}
			if cmd.Annotations[retriesAnnotation] != "" {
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

// show prints v as JSON if asked, else as a table that fill writes.
func (a *apiFlags) show(cmd *cobra.Command, v any, header string, fill func(row func(cells ...any))) error {
	if a.json {
		return printJSON(cmd.OutOrStdout(), v)
	}
	return printTable(cmd.OutOrStdout(), header, fill)
}

// pollEvery is how often a waiting command asks for the state.
const pollEvery = 250 * time.Millisecond
