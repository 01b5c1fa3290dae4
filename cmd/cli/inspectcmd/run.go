package inspectcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// exitNotRun is the exit code if the command did not run or its status is unknown. docker run uses the same code.
const exitNotRun = 125

// Run returns `starling run`.
func Run() *cobra.Command {
	var ask starling.RunRequest
	var timeout time.Duration
	var stdin, terminal bool
	c := command.API("run [APP] -- COMMAND [ARGUMENT]...", "Run a one-off command in an app's environment, on one of its machines", appAndCommand,
		func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
			ask.Command, ask.Timeout = args[1:], starling.Duration(timeout)
			if err := ask.Check(); err != nil {
				return err
			}
			var in io.Reader
			if stdin {
				in = cmd.InOrStdin()
			}
			out := &binaryWatch{Writer: cmd.OutOrStdout()}
			restore := func() {}
			if terminal {
				var err error
				if ask.Terminal, in, restore, err = lendTerminal(cmd); err != nil {
					return err
				}
			}
			ended, err := c.Run(cmd.Context(), args[0], ask, in, out, cmd.ErrOrStderr())
			restore()
			switch {
			case cmd.Context().Err() != nil:
				return exit.With(exit.Interrupted, "")
			case err != nil && !starling.IsInvalid(err):
				return exit.Wrap(err, exitNotRun)
			case err != nil:
				return err
			case ended.Reason != "":
				return exit.Wrap(errors.New(ended.Reason), ended.Status)
			case ended.Status != 0:
				return exit.With(ended.Status, "")
			case ended.Masked && (out.binary || isFileOfItsOwn(out.Writer, cmd.ErrOrStderr())):
				return errors.New("the command succeeded, but its output is not exact: " + maskedAdvice)
			case ended.Masked && !console.WritesToTerminal(out.Writer):
				cmd.PrintErrln("warning: " + maskedAdvice)
			}
			return nil
		})
	c.Long = "Runs a command in the running release's directory, as its user, with its variables, secrets and limits. Standard output and standard error " +
		"stay separate. starling run exits with the status of the command, or 125 if no machine could run it. The command is stopped by Ctrl-C, a lost connection or a new release.\n\n" +
		"Secrets in the output are replaced with ***. If that changes binary output, or output that is saved to a file, starling run exits with 1.\n\n" +
		"With -t the command gets a terminal, and Ctrl-C goes to it: starling run shop -t -- python manage.py shell.\n\n" +
		"The command does not run in a shell. For variables, pipes or globs, start one: starling run shop -- sh -c 'echo $PORT'."
	c.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return exit.With(exit.Usage, err.Error()+"; put the command and its flags after --: "+cmd.UseLine())
	})
	c.Flags().StringVar(&ask.Machine, "node", "", "run on this machine (default: any where the app is healthy)")
	c.Flags().StringVar(&ask.Process, "process", "", "use the variables, ports and limits of this process (default: web, or the first by name)")
	c.Flags().StringVar(&ask.Region, "region", "", "on a machine of this region")
	c.Flags().DurationVar(&timeout, "timeout", 0, "stop it after this time (default: one day)")
	c.Flags().BoolVarP(&stdin, "stdin", "i", false, "pass standard input on to the command")
	c.Flags().BoolVarP(&terminal, "tty", "t", false, "give the command a terminal, for a console; implies --stdin")
	return c
}

const maskedAdvice = "a secret in the output was replaced with ***. To copy data unchanged, pipe it through base64 on the machine, and through base64 -d here"

// binaryWatch notes whether its output is binary, which is so if it has a zero byte.
type binaryWatch struct {
	io.Writer
	binary bool
}

func (w *binaryWatch) Write(b []byte) (int, error) {
	w.binary = w.binary || slices.Contains(b, 0)
	return w.Writer.Write(b)
}

// isFileOfItsOwn reports whether stdout is a regular file. One that also gets stderr is a log, and does not count.
func isFileOfItsOwn(stdout, stderr io.Writer) bool {
	stat := func(w io.Writer) (info os.FileInfo) {
		if f, ok := w.(*os.File); ok {
			info, _ = f.Stat() // nil after an error
		}
		return info
	}
	out := stat(stdout)
	return out != nil && out.Mode().IsRegular() && !os.SameFile(out, stat(stderr))
}

func appAndCommand(cmd *cobra.Command, args []string) error {
	if len(args) < 2 || cmd.ArgsLenAtDash() > 1 {
		return exit.With(exit.Usage, fmt.Sprintf("specify an app and a command: %s", cmd.UseLine()))
	}
	return nil
}
