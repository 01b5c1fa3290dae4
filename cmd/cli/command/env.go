package command

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
)

// Env looks up an environment variable, as [os.Getenv] does.
type Env func(name string) string

type envKey struct{}

// WithEnv returns a context from which commands read env.
func WithEnv(ctx context.Context, env Env) context.Context {
	return context.WithValue(ctx, envKey{}, env)
}

// EnvOf returns the environment that WithEnv has stored, or an empty one.
func EnvOf(ctx context.Context) Env {
	if env, ok := ctx.Value(envKey{}).(Env); ok {
		return env
	}
	return func(string) string { return "" }
}

// ClientConfig reads the same variables as [client.FromEnv].
func (env Env) ClientConfig() client.Config {
	return client.Config{
		Addr: env("STARLING_ADDR"), Token: env("STARLING_TOKEN"), CACert: env("STARLING_CACERT"),
		ClientCert: env("STARLING_CLIENT_CERT"), ClientKey: env("STARLING_CLIENT_KEY"),
	}
}

// SetFlagDefaults takes the defaults of --addr and --ca-cert from the environment.
func (env Env) SetFlagDefaults(c *cobra.Command) {
	cfg := env.ClientConfig()
	for name, value := range map[string]string{"addr": cfg.Addr, "ca-cert": cfg.CACert} {
		if f := c.Flags().Lookup(name); f != nil {
			f.DefValue = value
			_ = f.Value.Set(value) // cannot fail for a string flag
		}
	}
}
