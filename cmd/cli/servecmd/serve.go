// Package servecmd has `starling serve`, which runs the file server of package static.
package servecmd

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/static"
	"github.com/starlingdeploy/starling/internal/webfiles"
)

// Serve returns `starling serve`.
func Serve() *cobra.Command {
	var conf static.Config
	var bind string
	var check bool
	c := &cobra.Command{
		Use:   "serve DIR",
		Short: "Serve a static site on $PORT",
		Long: `Serve the files in DIR over HTTP on $PORT, except dot files and app files. In an app file:

  run = ["$STARLING_BIN", "serve", "."]`,
		Example: "  PORT=8080 starling serve dist --fallback index.html --bind 127.0.0.1",
		Args:    command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			port := command.EnvOf(cmd.Context())("PORT")
			if _, err := strconv.ParseUint(port, 10, 16); err != nil {
				return exit.BadInput(fmt.Errorf("$PORT is %s: set it to a port number, such as PORT=8080", cmp.Or(port, "not set")))
			}
			conf.Dir, conf.Log = args[0], slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			conf.Hidden = webfiles.Extensions(conf.Hidden)
			site, err := static.Open(conf)
			if err != nil {
				return exit.BadInput(err)
			}
			defer site.Close()
			if check {
				if _, err := fileio.UntilInterrupted(cmd.Context(), func() (any, error) { return nil, site.Check() }); err != nil {
					return exit.BadInput(err)
				}
			}
			ln, err := net.Listen("tcp", net.JoinHostPort(bind, port))
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "serving %s at http://%s\n", conf.Dir, ln.Addr())
			return site.Serve(cmd.Context(), ln)
		},
	}
	c.Flags().StringVar(&conf.Fallback, "fallback", "", "page in DIR that answers client-side routes, e.g. index.html")
	c.Flags().StringSliceVar(&conf.Immutable, "immutable", []string{"_app/immutable", "_astro", "_next/static"}, "directories in DIR whose files browsers may cache for a year")
	c.Flags().StringSliceVar(&conf.Hidden, "hide", webfiles.PrivateExtensions(), "extensions of files that are not served")
	c.Flags().BoolVar(&check, "check", false, "exit with an error if the first page, or all of its scripts or styles, are missing")
	c.Flags().StringVar(&bind, "bind", "", "IP address to listen on (default: all)")
	return c
}
