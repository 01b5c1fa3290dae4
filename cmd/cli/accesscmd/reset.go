package accesscmd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func aclResetCommand() *cobra.Command {
	return command.API("reset DATA_DIR", "Recover access: create an operator token on the server at --addr, from its own host", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
			proof, file := rand.Text(), filepath.Join(args[0], starling.ResetFile)
			if _, err = os.Stat(filepath.Join(args[0], "raft")); err == nil { // readable by the server's user, if root writes it
				err = fileio.Replace(file, 0o644, fileio.CopyFrom(strings.NewReader(starling.DigestOf([]byte(proof)).String())))
			}
			if err != nil {
				return exit.With(exit.Usage, fmt.Sprintf("%v: specify a server's data_dir, and run this as the server's user or as root", err))
			}
			t, err := c.WithTokens(nil).ResetToken(cmd.Context(), proof)
			err = showToken(cmd, a, t, err)
			if left := os.Remove(file); !errors.Is(left, fs.ErrNotExist) {
				err = errors.Join(err, left)
			}
			return err
		})
}
