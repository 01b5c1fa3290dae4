package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/audit"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/process"
)

func auditCommand() *cobra.Command {
	return group("audit", "Who changed what, and who was refused", auditEnableCommand(), auditListCommand(), auditVerifyCommand(), auditStreamCommand(),
		auditExportCommand("export FILE", "Save the trail, chained and signed", false),
		auditExportCommand("head FILE", "Save a signed line that says how far the region's trail goes now", true),
		apiCommand("status", "Show retention, chains and streams", exactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
				st, err := c.AuditStatus(cmd.Context())
				if err != nil {
					return err
				}
				return showAudit(cmd.OutOrStdout(), a, st)
			}))
}

func showAudit(w io.Writer, a *apiFlags, st starling.AuditStatus) error {
	if a.json {
		return printJSON(w, st)
	}
	if st.Chain == "" {
		return starling.ErrNoAudit
	}
	_, err := fmt.Fprintf(w, "region %s keeps its audit trail for %.0f days: %s of %s used\n", st.Region, st.Retention.MaxAge.D().Hours()/24, humanBytes(st.Bytes), humanBytes(st.Retention.MaxBytes))
	if len(st.Chains) > 0 && err == nil {
		err = printTable(w, "\nCHAIN\tFIRST\tLAST\tHASH", func(row func(...any)) {
			for _, m := range st.Chains {
				row(m.Chain, m.First, m.Last, m.Hash.Short())
			}
		})
	}
	if len(st.Streams) > 0 && err == nil {
		err = printTable(w, "\nSTREAM\tKIND\tTO\tPENDING\tERROR", func(row func(...any)) {
			for _, k := range st.Streams {
				row(k.Name, k.Kind, k.To, k.Pending, k.Error)
			}
		})
	}
	return err
}

func auditEnableCommand() *cobra.Command {
	var age time.Duration
	var size string
	c := apiCommand("enable", "Begin the region's trail, for good, or change its retention", exactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) (err error) {
			r := starling.AuditRetention{MaxAge: starling.Duration(age)}
			if size != "" {
				if r.MaxBytes, err = process.ParseBytes("--max-bytes", size); err != nil {
					return usageError{err}
				}
			}
			st, err := c.EnableAudit(cmd.Context(), r)
			if err != nil {
				return err
			}
			return showAudit(cmd.OutOrStdout(), a, st)
		})
	c.Flags().DurationVar(&age, "max-age", 0, "how long entries are kept (at first 9600h, which is 400 days)")
	c.Flags().StringVar(&size, "max-bytes", "", "what they may take of each server's memory (at first 256MB)")
	return c
}

func auditListCommand() *cobra.Command {
	var f starling.AuditFilter
	var since time.Duration
	c := apiCommand("list", "List entries, newest first; --json has what was before and after", exactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
			if since != 0 {
				f.Since = time.Now().Add(-since)
			}
			all, err := c.AuditEntries(cmd.Context(), f)
			if err != nil {
				return err
			}
			return a.show(cmd, all, "TIME\tWHO\tFROM\tACTION\tAPP\tOUTCOME\tWHAT", func(row func(...any)) {
				for i := range all {
					e := &all[i]
					what := cmp.Or(e.Reason, strings.Join(e.Events, "; "), e.Request)
					if e.Count > 0 {
						what = fmt.Sprintf("%d requests", e.Count)
					}
					row(e.At.Local().Format(time.DateTime), cmp.Or(e.Person, e.Actor, "-"), cmp.Or(e.Addr, "-"), e.Action, cmp.Or(e.App, "-"), e.Outcome, what)
				}
			})
		})
	c.Flags().StringVar(&f.App, "app", "", "only those of this app")
	c.Flags().StringVar(&f.Who, "who", "", "only those of a person, or of a token by its name or ID")
	c.Flags().BoolVar(&f.Refused, "refused", false, "only refusals")
	c.Flags().DurationVar(&since, "since", 0, "only those that are no older, e.g. 24h")
	c.Flags().IntVar(&f.Limit, "limit", 50, "how many, 1000 at most")
	return c
}

func auditExportCommand(use, short string, headOnly bool) *cobra.Command {
	return apiCommand(use, short, exactArgs(1), func(cmd *cobra.Command, c *client.Client, _ *apiFlags, args []string) (err error) {
		lines, err := c.ExportAudit(cmd.Context(), headOnly)
		if err != nil {
			return err
		}
		defer lines.Close()
		file, err := renameio.TempFile(filepath.Dir(args[0]), args[0])
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, file.Cleanup()) }()
		if _, err := io.Copy(file, lines); err != nil {
			return fmt.Errorf("save %s: %w", args[0], err)
		}
		return file.CloseAtomicallyReplace()
	})
}

func auditVerifyCommand() *cobra.Command {
	var v audit.Verifier
	var ca string
	c := apiCommand("verify [FILE|DIR ...]", "Find lines that were changed, dropped or inserted: in files, without a server, or else in the servers' trail", cobra.ArbitraryArgs,
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			if ca = cmp.Or(ca, a.cfg.CACert); ca == "" {
				return &exitError{exitUsage, "signatures need the cluster's CA: give --ca ca.pem, or set STARLING_CACERT"}
			}
			pem, err := pki.ReadFile(ca)
			if err != nil {
				return usageError{err}
			}
			if v.Trust, err = pki.ParseTrust(pem); err != nil {
				return usageError{fmt.Errorf("%s: %w", ca, err)}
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
			if err := readTrails(&v, args); err != nil {
				return err
			}
			spans, err := v.Finish()
			if err != nil {
				return err
			}
			return a.show(cmd, spans, "CHAIN\tFIRST\tLAST\tHASH\tFOUND", func(row func(...any)) {
				for _, s := range spans {
					row(s.Chain, s.First, s.Last, s.Hash.Short(), spanText(s))
				}
			})
		})
	c.Flags().StringVar(&ca, "ca", "", "the cluster's ca.pem (default: that of --ca-cert)")
	c.Flags().BoolVar(&v.Repeats, "repeats", false, "let the same entry come again, as it may to syslog or a webhook")
	c.Flags().BoolVar(&v.Open, "open", false, "do not ask where the trail begins and ends")
	return c
}

func spanText(s audit.Span) string {
	text := "intact, as far as it goes"
	if !s.CompleteAt.IsZero() {
		text = "intact, and all that was kept at " + s.CompleteAt.Local().Format(time.DateTime)
	}
	if s.Known > 0 {
		text += fmt.Sprintf("; another copy goes on to %d", s.Known)
	}
	if s.Retired {
		text += "; signed under an authority that is retired or revoked"
	}
	return text
}

// readTrails reads files, and of a directory those that a stream has written.
func readTrails(v *audit.Verifier, paths []string) error {
	for _, path := range paths {
		names, err := filepath.Glob(filepath.Join(path, "*.jsonl"))
		if err != nil || len(names) == 0 {
			names = []string{path}
		}
		for _, name := range names {
			file, err := os.Open(name)
			if err != nil {
				return usageError{err}
			}
			if err := errors.Join(v.Read(name, file), file.Close()); err != nil {
				return err
			}
		}
	}
	return nil
}

func auditStreamCommand() *cobra.Command {
	var n starling.NewAuditStream
	create := apiCommand("create NAME", "Send the region's trail somewhere, from its oldest entry on", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			n.Name = args[0]
			k, err := c.CreateAuditStream(cmd.Context(), n)
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(cmd.OutOrStdout(), k)
			}
			text := fmt.Sprintf("stream %s goes to %s", k.Name, k.To)
			if k.Kind == audit.KindFile {
				text += " in each server's data_dir"
			} else if k.Secret != "" {
				text += "\nsecret, shown only now: " + k.Secret
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		})
	create.Flags().StringVar(&n.Kind, "kind", audit.KindFile, "file, syslog or webhook")
	create.Flags().StringVar(&n.URL, "url", "", "tls://HOST:PORT or tcp://HOST:PORT for syslog, an https URL for a webhook")
	return group("stream", "Where the trail is sent", create,
		apiCommand("delete NAME", "End a stream; what it has written stays", exactArgs(1),
			func(cmd *cobra.Command, c *client.Client, _ *apiFlags, args []string) error {
				return c.DeleteAuditStream(cmd.Context(), args[0])
			}))
}
