//go:build linux

package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/audit"
)

func auditVerifyCommand() *cobra.Command {
	var v audit.Verifier
	var ca string
	c := command.API("verify [FILE|DIR ...]", "Find lines that were changed, dropped or inserted: in files, without a server, or else in the servers' trail", cobra.ArbitraryArgs,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if ca = cmp.Or(ca, a.Config.CACert); ca == "" {
				return exit.With(exit.Usage, "verifying signatures requires the cluster's CA: pass --ca ca.pem, or set STARLING_CACERT")
			}
			pem, err := fileio.Read(cmdline.Stdin(cmd), ca)
			if err != nil {
				return exit.BadInput(err)
			}
			if v.Trust, err = pki.ParseTrust(pem); err != nil {
				return exit.BadInput(fmt.Errorf("%s: %w", ca, err))
			}
			if len(args) == 0 {
				lines, err := c.ExportAudit(cmd.Context(), false)
				if err != nil {
					return err
				}
				if err := errors.Join(v.Read("export", lines), lines.Close()); err != nil {
					return err
				}
			}
			if err := readTrails(&v, cmdline.Stdin(cmd), args); err != nil {
				return err
			}
			spans, err := v.Finish()
			if err != nil {
				return err
			}
			return a.Show(cmd, spans, "CHAIN\tFIRST\tLAST\tHASH\tFOUND", func(row func(...any)) {
				for _, s := range spans {
					row(s.Chain, s.First, s.Last, s.Hash.Short(), spanText(s))
				}
			})
		})
	c.Flags().StringVar(&ca, "ca", "", "the cluster's ca.pem (default: that of --ca-cert)")
	c.Flags().BoolVar(&v.Repeats, "repeats", false, "allow repeated entries, which syslog and webhooks can receive")
	c.Flags().BoolVar(&v.Open, "open", false, "do not check the start and the end of the trail")
	return c
}

func spanText(s audit.Span) string {
	text := "intact, but may be incomplete"
	if !s.CompleteAt.IsZero() {
		text = "intact, and complete as of " + s.CompleteAt.Local().Format(time.DateTime)
	}
	if s.Known > 0 {
		text += fmt.Sprintf("; another copy continues to %d", s.Known)
	}
	if s.Retired {
		text += "; signed under a retired or revoked CA"
	}
	return text
}

// readTrails feeds files to v. For a directory it reads the *.jsonl files, as written by a file stream.
func readTrails(v *audit.Verifier, stdin io.Reader, paths []string) error {
	for _, path := range paths {
		names, err := filepath.Glob(filepath.Join(path, "*.jsonl"))
		if err != nil || len(names) == 0 {
			names = []string{path}
		}
		for _, name := range names {
			file, err := fileio.Open(stdin, name)
			if err != nil {
				return exit.BadInput(err)
			}
			if err := errors.Join(v.Read(fileio.Name(name), file), file.Close()); err != nil {
				return err
			}
		}
	}
	return nil
}
