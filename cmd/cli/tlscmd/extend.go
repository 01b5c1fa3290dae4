package tlscmd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2/maybe"
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/pki"
)

func caExtendCommand() *cobra.Command {
	var dir, caDir string
	c := &cobra.Command{
		Use:   "extend",
		Short: "Make a region's enrolment and renewal authorities last as long as the CA",
		Long: "Replaces " + keyfiles.Enrol + " and " + keyfiles.Renew + " with certificates for the same keys, also if they have expired.\n" +
			"Run it on one server of each region. The others copy the certificates, and nothing needs a restart.",
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ca, err := keyfiles.LoadCA(caDir)
			if err != nil {
				return err
			}
			files, err := extendAuthorities(ca, dir)
			for _, file := range files {
				fmt.Fprintf(cmd.OutOrStdout(), "%s is valid until %s, like the CA\n", file, ca.Trust().CAs()[0].NotAfter.UTC().Format(time.DateOnly))
			}
			return err
		},
	}
	c.Flags().StringVar(&dir, "dir", "/etc/starling", "directory with "+keyfiles.Enrol+" and "+keyfiles.Renew)
	c.Flags().StringVar(&caDir, "ca-dir", ".", "directory with "+keyfiles.CA+" and "+keyfiles.CAKey)
	return c
}

// extendAuthorities extends the authorities in a directory, and returns the files that now last as long as the CA.
func extendAuthorities(ca *pki.CA, dir string) (files []string, _ error) {
	for _, name := range []string{keyfiles.Enrol, keyfiles.Renew} {
		file := filepath.Join(dir, name)
		old, err := pki.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return files, err
		}
		longer, err := ca.ExtendAuthority(old)
		if err != nil {
			return files, exit.With(exit.Usage, fmt.Sprintf("%s: %v", file, err))
		}
		if !bytes.Equal(longer, old) {
			if err := replaceCertificate(file, longer); err != nil {
				return files, err
			}
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil, exit.With(exit.Usage, fmt.Sprintf("%s has neither %s nor %s: run this on a server, or specify --dir", dir, keyfiles.Enrol, keyfiles.Renew))
	}
	return files, nil
}

// replaceCertificate replaces a file atomically. That loses the group through which an agent reads it, so the new one is
// readable by all, whatever the umask.
func replaceCertificate(file string, certPEM []byte) error {
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	next := file + ".new"
	if err := maybe.WriteFile(next, certPEM, 0o644); err != nil {
		return err
	}
	if err := os.Chmod(next, 0o644); err != nil {
		return err
	}
	return os.Rename(next, file)
}
