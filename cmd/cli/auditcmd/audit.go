// Package auditcmd has the command audit, which reads, exports and verifies the audit trail.
package auditcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Audit returns `starling audit`.
func Audit() *cobra.Command {
	return command.Group("audit", "Read and manage the audit trail", auditEnableCommand(), auditListCommand(), auditVerifyCommand(), auditStreamCommand(),
		auditExportCommand("export FILE", "Save the trail, chained and signed", false),
		auditExportCommand("head FILE", "Save a signed checkpoint of the region's audit trail", true),
		command.API("status", "Show retention, chains and streams", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
				st, err := c.AuditStatus(cmd.Context())
				if err != nil {
					return err
				}
				return showAudit(cmd.OutOrStdout(), a, st)
			}))
}

func showAudit(w io.Writer, a *command.Flags, st starling.AuditStatus) error {
	if a.JSON {
		return console.PrintJSON(w, st)
	}
	if st.Chain == "" {
		return starling.ErrNoAudit
	}
	_, err := fmt.Fprintf(w, "region %s keeps its audit trail for %.0f days: %s of %s used\n", st.Region, st.Retention.MaxAge.D().Hours()/24, view.HumanBytes(st.Bytes), view.HumanBytes(st.Retention.MaxBytes))
	if len(st.Chains) > 0 && err == nil {
		err = console.PrintTable(w, "\nCHAIN\tFIRST\tLAST\tHASH", func(row func(...any)) {
			for _, m := range st.Chains {
				row(m.Chain, m.First, m.Last, m.Hash.Short())
			}
		})
	}
	if len(st.Streams) > 0 && err == nil {
		err = console.PrintTable(w, "\nSTREAM\tKIND\tTO\tPENDING\tERROR", func(row func(...any)) {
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
	c := command.API("enable", "Enable the region's audit trail permanently, or change its retention", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) (err error) {
			r := starling.AuditRetention{MaxAge: starling.Duration(age)}
			if size != "" {
				if r.MaxBytes, err = units.ParseBytes("--max-bytes", size); err != nil {
					return exit.BadInput(err)
				}
			}
			st, err := c.EnableAudit(cmd.Context(), r)
			if err != nil {
				return err
			}
			return showAudit(cmd.OutOrStdout(), a, st)
		})
	c.Flags().DurationVar(&age, "max-age", 0, "how long entries are kept (initially 400d)")
	c.Flags().StringVar(&size, "max-bytes", "", "memory that they may use on each server (initially 256MB)")
	return c
}

func auditListCommand() *cobra.Command {
	var f starling.AuditFilter
	var since time.Duration
	c := command.API("list", "List entries, newest first; --json includes old and new values", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
			if since != 0 {
				f.Since = time.Now().Add(-since)
			}
			all, more, err := auditPage(cmd.Context(), c, f)
			if err != nil {
				return err
			}
			if more {
				defer console.Note(cmd, "showing the newest %d entries; for more, raise --limit or use starling audit export", len(all))
			}
			return a.Show(cmd, all, "TIME\tWHO\tFROM\tACTION\tAPP\tOUTCOME\tWHAT", func(row func(...any)) {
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
	c.Flags().DurationVar(&since, "since", 0, "only entries newer than this, e.g. 24h")
	c.Flags().IntVar(&f.Limit, "limit", defaultAuditEntries, "how many, 1000 at most")
	return c
}

func auditExportCommand(use, short string, headOnly bool) *cobra.Command {
	return command.API(use, short, command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
		lines, err := c.ExportAudit(cmd.Context(), headOnly)
		if err != nil {
			return err
		}
		defer lines.Close()
		if err := fileio.Write(cmd.OutOrStdout(), args[0], fileio.CopyFrom(lines)); err != nil {
			return fmt.Errorf("save %s: %w", args[0], err)
		}
		return nil
	})
}

func auditStreamCommand() *cobra.Command {
	const fileKind = "file"
	var n starling.NewAuditStream
	create := command.API("create NAME", "Stream the region's audit trail to a destination, starting at its oldest entry", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			n.Name = args[0]
			k, err := c.CreateAuditStream(cmd.Context(), n)
			if err != nil {
				return err
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), k)
			}
			text := fmt.Sprintf("stream %s writes to %s", k.Name, k.To)
			if k.Kind == fileKind {
				text += " in each server's data_dir"
			} else if k.Secret != "" {
				text += "\nsecret, shown only now: " + k.Secret
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		})
	create.Flags().StringVar(&n.Kind, "kind", fileKind, "file, syslog or webhook")
	create.Flags().StringVar(&n.URL, "url", "", "tls://HOST:PORT or tcp://HOST:PORT for syslog, an https URL for a webhook")
	return command.Group("stream", "Manage the destinations of the audit trail", create,
		command.API("delete NAME", "Delete a stream; what it has written is kept", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
				return c.DeleteAuditStream(cmd.Context(), args[0])
			}))
}

const defaultAuditEntries = 50

// auditPage returns the entries that f selects, and whether the limit may have truncated them.
func auditPage(ctx context.Context, c *client.Client, f starling.AuditFilter) (page []starling.AuditEntry, more bool, err error) {
	limit := cmp.Or(f.Limit, defaultAuditEntries)
	if limit > 0 && limit < command.MaxPageEntries {
		f.Limit = limit + 1
	}
	if page, err = c.AuditEntries(ctx, f); err != nil || limit < 0 {
		return page, false, err
	}
	return page[:min(len(page), limit)], len(page) >= f.Limit, nil
}
