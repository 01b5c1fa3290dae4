package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/compatmode"
)

// Env looks up an environment variable, as [os.Getenv] does.
type Env func(name string) string

// Stdio is a command's standard input, output and error.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}

// Main runs the program with the process's arguments and exits. linkedVersion is empty unless the linker set it.
func Main(linkedVersion string) {
	version = linkedVersion
	if code, done := prepareProcess(); done {
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code, done := runKeeper(ctx, os.Args[1:])
	if !done {
		code = Run(ctx, os.Args[1:], os.Getenv, Stdio{os.Stdin, os.Stdout, os.Stderr})
	}
	stop()
	os.Exit(code)
}

// Run executes one command line and returns its exit code. Client commands may run concurrently.
//
// Commands read their settings from env. Properties of the host (TERM, NO_COLOR, the user's configuration
// directory), agents and child processes use the environment of the process.
func Run(ctx context.Context, args []string, env Env, stdio Stdio) int {
	root := newRoot()
	root.SetIn(stdio.In)
	root.SetOut(stdio.Out)
	root.SetErr(stdio.Err)
	cmdline.Walk(root, func(c *cobra.Command) {
		addCompletion(c)
		env.setFlagDefaults(c)
	})
	_, err := compatmode.Parse(env(compatmode.Variable))
	if err != nil {
		err = usageError{err}
	} else {
		err = cmdline.Execute(context.WithValue(ctx, envKey{}, env), root, args)
	}
	if err != nil && err.Error() != "" {
		fmt.Fprint(stdio.Err, told(styleOf(stdio.Err), err))
	}
	return exitCode(err)
}

type envKey struct{}

// envOf returns the environment that was passed to Run. Outside Run it is empty.
func envOf(ctx context.Context) Env {
	if env, ok := ctx.Value(envKey{}).(Env); ok {
		return env
	}
	return func(string) string { return "" }
}

// clientConfig reads the same variables as [client.FromEnv].
func (env Env) clientConfig() client.Config {
	return client.Config{
		Addr: env("STARLING_ADDR"), Token: env("STARLING_TOKEN"), CACert: env("STARLING_CACERT"),
		ClientCert: env("STARLING_CLIENT_CERT"), ClientKey: env("STARLING_CLIENT_KEY"),
	}
}

// setFlagDefaults takes the defaults of --addr and --ca-cert from the environment.
func (env Env) setFlagDefaults(c *cobra.Command) {
	cfg := env.clientConfig()
	for name, value := range map[string]string{"addr": cfg.Addr, "ca-cert": cfg.CACert} {
		if f := c.Flags().Lookup(name); f != nil {
			f.DefValue = value
			_ = f.Value.Set(value) // cannot fail for a string flag
		}
	}
}
