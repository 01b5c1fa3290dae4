//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func agentCommand() *cobra.Command {
	var files []string
	var dev bool
	var flags agentFlags
	c := &cobra.Command{
		Use:   "agent",
		Short: "Run an agent as a server, cache, worker or machine, or in several of these roles",
		Args:  exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if slices.Contains(files, stdio) {
				return &exitError{exitUsage, "--config cannot be standard input, because it is read again on each reload: specify a file"}
			}
			hangups := make(chan os.Signal, 1) // buffers a SIGHUP that arrives during startup
			signal.Notify(hangups, syscall.SIGHUP)
			defer signal.Stop(hangups)
			started, service := time.Now(), underSystemd(envOf(cmd.Context()))
			dataDir, err := untilInterrupted(cmd.Context(), func() (string, error) { return node.DataDirOf(files), nil })
			if err != nil {
				return err
			}
			dataDir = cmp.Or(*flags.text["data-dir"], dataDir)
			early := func(err error) error { // for errors before the logger is configured
				if !service {
					return err
				}
				return serviceExit(cmd.Context(), err, dataDir, started, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
			}
			if service && dataDir != "" {
				if err := node.CheckMounted(dataDir); err != nil {
					return early(err)
				}
			}
			if launched, err := launchUpgrade(cmd, dataDir, hangups); launched || err != nil {
				return early(err)
			}
			read := func() (*node.Config, error) { return flags.read(cmd, files, dev) }
			cfg, err := read()
			if err != nil {
				return early(err)
			}
			cfg.ReloadBy(node.Reloads{Read: read, Signals: hangups})
			log := cfg.Logger(cmd.ErrOrStderr())
			if cfg.LogJSON {
				slog.SetDefault(log) // for libraries that use package log
			}
			if service {
				refreshUnits(cmd.Context(), log)
			}
			if n := cfg.Cores(); n > 0 {
				runtime.GOMAXPROCS(n)
			}
			if err := cfg.LoosenTimers(); err != nil {
				log.Debug("the process wakes up more often than it need", "error", err)
			}
			cfg.WatchLoad(log)
			err = node.Run(cmd.Context(), cfg, log, nil)
			for errors.Is(err, node.ErrAddressChanged) {
				log.Warn("restarting the agent", "reason", err)
				next, readErr := read()
				if readErr != nil {
					return early(readErr)
				}
				next.ReloadBy(node.Reloads{Read: read, Signals: hangups})
				next.WatchLoad(log)
				err = node.Run(cmd.Context(), next, next.Logger(cmd.ErrOrStderr()), nil)
			}
			if errors.Is(err, upgrade.ErrRestart) {
				return restartAgent()
			}
			if err != nil && service {
				err = serviceExit(cmd.Context(), err, cfg.DataDir, started, log)
			}
			if err != nil && cfg.LogJSON {
				log.Error("the agent ends", "error", err)
				return &exitError{code: exitCode(err)}
			}
			return err
		},
	}
	c.Flags().StringArrayVar(&files, "config", nil, "agent file (HCL); may be given several times")
	c.Flags().BoolVar(&dev, "dev", false, "all roles in one process on loopback, with generated certificates; for trials")
	flags.register(c)
	c.AddCommand(agentValidateCommand(), agentReloadCommand())
	return c
}

// agentFlags are the flags that override or extend an agent file.
type agentFlags struct {
	server, cache, worker, machine bool
	logJSON                        bool
	bootstrapExpect                int
	join, servers, tags            []string
	text                           map[string]*string
}

// textFlags lists the flags that each set one string field of the configuration.
var textFlags = []struct {
	name, usage string
	field       func(*node.Config) *string
}{
	{"name", "node name, unique in its region (default: the hostname)", func(c *node.Config) *string { return &c.Name }},
	{"region", "region", func(c *node.Config) *string { return &c.Region }},
	{"zone", "zone within the region", func(c *node.Config) *string { return &c.Zone }},
	{"rack", "rack within the zone", func(c *node.Config) *string { return &c.Rack }},
	{"data-dir", "directory for the agent's state", func(c *node.Config) *string { return &c.DataDir }},
	{"bind", "IP address to listen on", func(c *node.Config) *string { return &c.Bind }},
	{"advertise", "IP address at which others reach this process, or auto, an interface or a subnet", func(c *node.Config) *string { return &c.Advertise }},
	{"join-token", "join token for a machine that has no certificate yet (prefer a file: see join_token_file)", func(c *node.Config) *string { return &c.JoinToken }},
	{"log-level", "debug, info, warn or error", func(c *node.Config) *string { return &c.LogLevel }},
}

func (f *agentFlags) register(c *cobra.Command) {
	fs := c.Flags()
	fs.BoolVar(&f.server, "server", false, "run as a server")
	fs.BoolVar(&f.cache, "cache", false, "run as a cache")
	fs.BoolVar(&f.worker, "worker", false, "run as a worker")
	fs.BoolVar(&f.machine, "machine", false, "run as a machine")
	fs.BoolVar(&f.logJSON, "log-json", false, "log one JSON object per line")
	fs.IntVar(&f.bootstrapExpect, "bootstrap-expect", 0, "number of servers that start a new cluster: 1, 3 or 5")
	fs.StringSliceVar(&f.join, "join", nil, "gossip addresses of members of this region")
	fs.StringSliceVar(&f.servers, "servers", nil, "QUIC addresses of this region's servers, for machines")
	fs.StringSliceVar(&f.tags, "tag", nil, "machine tag, e.g. role=web")
	f.text = map[string]*string{}
	for _, t := range textFlags {
		f.text[t.name] = fs.String(t.name, "", t.usage)
	}
}

// read loads the agent files, applies the flags, and returns the finished configuration.
func (f *agentFlags) read(cmd *cobra.Command, files []string, dev bool) (*node.Config, error) {
	return untilInterrupted(cmd.Context(), func() (*node.Config, error) { return f.load(cmd, files, dev) })
}

func (f *agentFlags) load(cmd *cobra.Command, files []string, dev bool) (*node.Config, error) {
	names := make([]string, len(files))
	for i, file := range files {
		names[i] = inputName(file)
	}
	var unread error
	cfg, err := node.LoadBy(func(name string) ([]byte, error) {
		text, err := readInput(cmdline.Stdin(cmd), files[slices.Index(names, name)])
		unread = err
		return text, err
	}, names)
	if err != nil && unread != nil {
		return nil, unreadableConfig{&exitError{exitUsage, err.Error()}}
	}
	if err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	if err := f.apply(cmd, cfg); err != nil {
		return nil, err
	}
	if dev {
		if err := devConfig(cfg); err != nil {
			return nil, err
		}
	}
	return cfg, cfg.Finish()
}

// apply merges the command-line flags into c. They take precedence over the files.
func (f *agentFlags) apply(cmd *cobra.Command, c *node.Config) error {
	for _, t := range textFlags {
		if cmd.Flags().Changed(t.name) {
			*t.field(c) = *f.text[t.name]
		}
	}
	if cmd.Flags().Changed("log-json") {
		c.LogJSON = f.logJSON
	}
	if f.server || f.bootstrapExpect > 0 {
		if c.Server == nil {
			c.Server = &node.ServerBlock{}
		}
		c.Server.Enabled = c.Server.Enabled || f.server
		if f.bootstrapExpect > 0 {
			c.Server.BootstrapExpect = f.bootstrapExpect
		}
	}
	if f.cache {
		if c.Cache == nil {
			c.Cache = &node.CacheBlock{}
		}
		c.Cache.Enabled = true
	}
	if f.worker {
		if c.Worker == nil {
			c.Worker = &node.WorkerBlock{}
		}
		c.Worker.Enabled = true
	}
	if f.machine || len(f.tags) > 0 || f.joins(cmd, c) {
		if c.Machine == nil {
			c.Machine = &node.MachineBlock{}
		}
		c.Machine.Enabled = c.Machine.Enabled || f.machine || f.joins(cmd, c)
	}
	c.Join = append(c.Join, f.join...)
	c.Servers = append(c.Servers, f.servers...)
	for _, t := range f.tags {
		k, v, ok := strings.Cut(t, "=")
		if !ok || k == "" {
			return starling.Invalidf("--tag", "%q: want name=value", t)
		}
		if c.Machine.Tags == nil {
			c.Machine.Tags = map[string]string{}
		}
		c.Machine.Tags[k] = v
	}
	return nil
}

// joins reports whether --join-token was given without any role, which implies the machine role.
func (f *agentFlags) joins(cmd *cobra.Command, c *node.Config) bool {
	return cmd.Flags().Changed("join-token") && len(c.Roles()) == 0
}

func loadAgentFiles(ctx context.Context, files []string) (*node.Config, error) {
	return untilInterrupted(ctx, func() (*node.Config, error) { return node.Load(files) })
}

// defaultAgentFile is where packages put the agent file.
const defaultAgentFile = "/etc/starling/agent.hcl"

func agentValidateCommand() *cobra.Command {
	var flags agentFlags
	var alone bool
	c := &cobra.Command{
		Use:   "validate FILE...",
		Short: "Check an agent file, and the certificates and keys that it names",
		Long: `Checks agent files as one, with the flags that the agent is to be given beside them. It
opens no port and writes nothing, so the agent may be running. Exit 2: something is wrong.`,
		RunE: func(cmd *cobra.Command, files []string) error {
			if len(files) == 0 {
				return &exitError{exitUsage, "specify the file: starling agent validate " + defaultAgentFile}
			}
			cfg, err := flags.read(cmd, files, false)
			if err != nil {
				return err
			}
			for _, warning := range cfg.Warnings() {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
			}
			if err := cfg.Validate(!alone); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: valid for %s in region %s, as %v\n", strings.Join(files, ", "), cfg.Name, cfg.Region, cfg.Roles())
			return err
		},
	}
	c.Flags().BoolVar(&alone, "no-files", false, "skip the files that it refers to, for checking another host's configuration")
	flags.register(c)
	return c
}

func agentReloadCommand() *cobra.Command {
	var local localAgent
	var asJSON bool
	c := &cobra.Command{
		Use:   "reload",
		Short: "Reload the local agent's configuration, and list the changes",
		Long: `Reloads the files that the agent was started with, as SIGHUP does, and lists what was
applied and what needs a restart. Nothing is interrupted. Run it as the agent's user or as root.
Exit 2: a file is wrong, and nothing has changed.`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			dataDir, err := untilInterrupted(cmd.Context(), local.dataDir)
			if err != nil {
				return invalidFile(fmt.Errorf("nothing has changed: %w", err))
			}
			r, err := node.Reload(cmd.Context(), dataDir)
			if err != nil {
				return err
			}
			if asJSON {
				err = printJSON(cmd.OutOrStdout(), r)
			} else if r.Refused == "" {
				printReloaded(cmd.OutOrStdout(), r)
			}
			switch {
			case r.Refused != "":
				return &exitError{exitUsage, "nothing has changed: " + r.Refused}
			case len(r.Failed) > 0:
				return &exitError{exitFailed, "not taken: " + strings.Join(r.Failed, "; ")}
			}
			return err
		},
	}
	local.register(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func printReloaded(w io.Writer, r *node.Reloaded) {
	if len(r.Taken) > 0 {
		fmt.Fprintln(w, "taken:", strings.Join(r.Taken, ", "))
	}
	if len(r.Restart) > 0 {
		fmt.Fprintln(w, "needs a restart:", strings.Join(r.Restart, ", "))
	}
	if len(r.Taken)+len(r.Restart)+len(r.Failed) == 0 {
		fmt.Fprintln(w, "reloaded: no setting has changed")
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
}

// localAgent holds the flags that find the agent on this host.
type localAgent struct {
	files []string
	dir   string
}

func (l *localAgent) register(c *cobra.Command) {
	c.Flags().StringArrayVar(&l.files, "config", []string{defaultAgentFile}, "agent file whose data_dir identifies the agent; may be given several times")
	c.Flags().StringVar(&l.dir, "data-dir", "", "the agent's data directory, in place of --config")
}

func (l *localAgent) dataDir() (string, error) {
	if l.dir != "" {
		return l.dir, nil
	}
	if dir := node.DataDirOf(l.files); dir != "" {
		if s, err := upgrade.In(dir).State(); err == nil && !s.Current.IsZero() { // the agent may know fields that this binary does not
			return dir, nil
		}
	}
	cfg, err := node.Load(l.files)
	if err != nil {
		return "", err
	}
	if cfg.DataDir == "" {
		return "", fmt.Errorf("%s has no data_dir: specify the agent's data directory with --data-dir", l.files[0])
	}
	return cfg.DataDir, nil
}
