package command

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/operatorenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const serverListTimeout = time.Second

// WithFailover adds the servers that operator.env lists, unless the command is meant for one server.
// It returns that file if it is found.
func (a *Flags) WithFailover(cmd *cobra.Command, env Env) *operatorenv.File {
	addr := env("STARLING_ADDR")
	if cmd.Flags().Changed("addr") || a.Config.Addr != addr || cmd.Name() == "leave" || cmd.Name() == "reset" {
		return nil
	}
	list, file := env(operatorenv.Variable), operatorenv.Find(addr, a.Config.CACert, env("STARLING_TOKEN"))
	if file != nil && file.Servers() != "" {
		list = file.Servers()
	}
	a.Config.Addr = operatorenv.Failover(addr, list)
	if file != nil && file.HostHasMoved() {
		a.Config.Addr = operatorenv.Local + "," + a.Config.Addr
	}
	return file
}

// saveServers brings the servers in operator.env up to date. If they cannot be listed now, a later command does it.
func saveServers(cmd *cobra.Command, c *client.Client, file *operatorenv.File) {
	ctx, cancel := context.WithTimeout(cmd.Context(), serverListTimeout)
	defer cancel()
	servers, err := c.FindNodes(ctx, starling.NodeFilter{Role: starling.RoleServer})
	if err != nil {
		return
	}
	urls := map[bool][]string{}
	for _, s := range servers[:min(len(servers), client.MaxAddrs-2)] {
		urls[s.Alive] = append(urls[s.Alive], "https://"+s.HTTP)
	}
	if err := file.Save(urls[true], urls[false]); err != nil {
		_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "warning: cannot list the other servers in %s: %v\n", operatorenv.Name, err) // the command has succeeded
	}
}

// AddrForOthers returns one address of a failover list that other hosts can use too, without a trailing slash.
func AddrForOthers(list string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(list, operatorenv.Local+","), ",")
	return strings.TrimSuffix(cmp.Or(strings.TrimSpace(first), client.DefaultAddr), "/")
}

// RetriesAnnotation marks an API whose client is withRetries, including for the lookup of --env.
const RetriesAnnotation = "retries"

const retryNoteInterval = 15 * time.Second

// withRetries returns a client that outlasts network faults, and reports them.
func withRetries(cmd *cobra.Command, c *client.Client) *client.Client {
	notes := rate.Sometimes{Interval: retryNoteInterval}
	return c.WithRetries(func(err error) {
		notes.Do(func() { console.Note(cmd, "note: retrying after an error: %v", err) })
	})
}
