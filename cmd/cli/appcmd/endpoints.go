package appcmd

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appEndpointsCommand() *cobra.Command {
	var region string
	cmd := command.API("endpoints [APP]", "List the address and port of each machine that serves an app", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			all, err := c.Endpoints(cmd.Context(), args[0], region)
			if err != nil {
				return err
			}
			if len(all.Lost) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "taken over: %s; machines there are not listed\n", strings.Join(all.Lost, ", "))
			}
			if len(all.Silent) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "no response from %s: machines there are not listed\n", strings.Join(all.Silent, ", "))
			}
			fmt.Fprint(console.Notes(cmd), staleEndpointsText(all.List, time.Now()), view.Doubts(all.List), listenAddressText(args[0], all.List))
			header := "MACHINE\tREGION\tZONE\tADDRESS\tPORT\tHEALTH\tRELEASE"
			several := slices.ContainsFunc(all.List, func(e starling.Endpoint) bool { return e.Process != "" })
			if several {
				header += "\tPROCESS"
			}
			return a.Show(cmd, all.List, header, func(row func(...any)) {
				for _, e := range all.List {
					cells := []any{e.Machine, e.Region, e.Zone, e.Address, e.Port, e.Health, e.Release}
					if several {
						cells = append(cells, e.Process)
					}
					row(cells...)
				}
			})
		})
	cmd.Flags().StringVar(&region, "region", "", "machines of this region only")
	return cmd
}

// staleEndpointsText says, for each region, how many entries are unconfirmed and how old the oldest is.
func staleEndpointsText(list []starling.Endpoint, now time.Time) string {
	ages := map[string][]time.Duration{}
	for i := range list {
		if e := &list[i]; !e.StaleSince.IsZero() {
			ages[e.Region] = append(ages[e.Region], max(time.Second, now.Sub(e.StaleSince)))
		}
	}
	var b strings.Builder
	for _, region := range slices.Sorted(maps.Keys(ages)) {
		fmt.Fprintf(&b, "no report for at least %s on %d of the entries in %s: they may be out of date\n", slices.Max(ages[region]).Round(time.Second), len(ages[region]), region)
	}
	return b.String()
}

// listenAddressText names the processes that do not answer at their machine's address.
func listenAddressText(app string, list []starling.Endpoint) string {
	notes := map[string]bool{}
	for _, e := range list {
		if e.ListenAddress == "" || e.ListenAddress == e.Address {
			continue
		}
		note := fmt.Sprintf("%s listens on %s (listen_address), not on the listed address", strings.TrimSpace(app+" "+e.Process), e.ListenAddress)
		if net.ParseIP(e.ListenAddress).IsLoopback() {
			note += ": that port is reachable only from its own machine. Behind the proxy, the program must also bind its $PORT to 127.0.0.1 to stay private"
		}
		notes[view.OneLine(note)+"\n"] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(notes)), "")
}
