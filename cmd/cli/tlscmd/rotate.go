package tlscmd

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2/maybe"
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pki"
)

func caRotateCommand() *cobra.Command {
	var dir, caDir string
	var lostKey bool
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Create the cluster's next CA, and a " + keyfiles.CA + " that trusts both",
		Long: "The old CA signs its successor, so join tokens stay valid and offline machines can return.\n" +
			"Nothing changes in the cluster until its processes get the new " + keyfiles.CA + ".",
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			trust, err := keyfiles.LoadTrust(filepath.Join(caDir, keyfiles.CA))
			if err != nil {
				return err
			}
			var old *pki.CA
			if !lostKey {
				if old, err = keyfiles.LoadCA(caDir); err != nil {
					return fmt.Errorf("%w (if the key is permanently lost, pass --lost-key)", err)
				}
			}
			next, err := trust.Rotate(old, time.Now())
			if err != nil {
				return err
			}
			keyPEM, err := next.KeyPEM()
			if err != nil {
				return err
			}
			if err := keyfiles.WriteNew(dir, map[string][]byte{keyfiles.CA: next.Trust().PEM(), keyfiles.CAKey: keyPEM}); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "wrote CA %s to %s: keep %s offline\n", pki.ID(next.Trust().CAs()[0]), dir, keyfiles.CAKey)
			printTrustInstructions(cmd, dir)
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", ".", "directory to write to")
	c.Flags().StringVar(&caDir, "ca-dir", ".", "directory with the present "+keyfiles.CA+" and "+keyfiles.CAKey)
	c.Flags().BoolVar(&lostKey, "lost-key", false, "rotate without the old key: join tokens become invalid, and offline machines need a new one")
	return c
}

func caRetireCommand() *cobra.Command {
	var caDir string
	c := &cobra.Command{
		Use:   "retire",
		Short: "Finish a rotation: in " + keyfiles.CA + ", older CAs then verify only the releases that they signed",
		Args:  command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ca, err := keyfiles.LoadCA(caDir)
			if err != nil {
				return err
			}
			trust, err := ca.Retire()
			if err != nil {
				return err
			}
			return rewriteTrust(cmd, caDir, trust)
		},
	}
	c.Flags().StringVar(&caDir, "ca-dir", ".", "directory of the new CA")
	return c
}

func caRevokeCommand() *cobra.Command {
	var caDir string
	c := &cobra.Command{
		Use:   "revoke FILE",
		Short: "Revoke an enrolment or renewal authority in " + keyfiles.CA + ", with all certificates that it signed",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			trust, err := keyfiles.LoadTrust(filepath.Join(caDir, keyfiles.CA))
			if err != nil {
				return err
			}
			authority, err := fileio.Read(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return err
			}
			if trust, err = trust.Revoke(authority); err != nil {
				return exit.With(exit.Usage, fmt.Sprintf("%s: %v (expected an %s or a %s)", fileio.Name(args[0]), err, keyfiles.Enrol, keyfiles.Renew))
			}
			return rewriteTrust(cmd, caDir, trust)
		},
	}
	c.Flags().StringVar(&caDir, "ca-dir", ".", "directory with "+keyfiles.CA)
	return c
}

func rewriteTrust(cmd *cobra.Command, dir string, trust *pki.Trust) error {
	if err := maybe.WriteFile(filepath.Join(dir, keyfiles.CA), trust.PEM(), 0o644); err != nil {
		return err
	}
	printTrustInstructions(cmd, dir)
	return nil
}

func printTrustInstructions(cmd *cobra.Command, dir string) {
	fmt.Fprintf(cmd.OutOrStdout(), "copy the new %[1]s to every process that has a tls block, and to clients; then, in each region:\n  starling tls wait trusted %[1]s\n",
		filepath.Join(dir, keyfiles.CA))
}
