//go:build linux

package agentcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Flags are the flags that override or extend an agent file.
type Flags struct {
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

// Register adds the flags to c.
func (f *Flags) Register(c *cobra.Command) {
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
func (f *Flags) read(cmd *cobra.Command, files []string, dev bool) (*node.Config, error) {
	return fileio.UntilInterrupted(cmd.Context(), func() (*node.Config, error) { return f.load(cmd, files, dev) })
}

func (f *Flags) load(cmd *cobra.Command, files []string, dev bool) (*node.Config, error) {
	names := make([]string, len(files))
	for i, file := range files {
		names[i] = fileio.Name(file)
	}
	var unread error
	cfg, err := node.LoadBy(func(name string) ([]byte, error) {
		text, err := fileio.Read(cmdline.Stdin(cmd), files[slices.Index(names, name)])
		unread = err
		return text, err
	}, names)
	if err != nil && unread != nil {
		return nil, unreadableConfig{exit.With(exit.Usage, err.Error())}
	}
	if err != nil {
		return nil, exit.With(exit.Usage, err.Error())
	}
	if err := f.Apply(cmd, cfg); err != nil {
		return nil, err
	}
	if dev {
		if err := devConfig(cfg); err != nil {
			return nil, err
		}
	}
	return cfg, cfg.Finish()
}

// Apply merges the command-line flags into c. They take precedence over the files.
func (f *Flags) Apply(cmd *cobra.Command, c *node.Config) error {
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
func (f *Flags) joins(cmd *cobra.Command, c *node.Config) bool {
	return cmd.Flags().Changed("join-token") && len(c.Roles()) == 0
}

// LoadFiles merges agent files into one configuration. It does not call Config.Finish.
func LoadFiles(ctx context.Context, files []string) (*node.Config, error) {
	return fileio.UntilInterrupted(ctx, func() (*node.Config, error) { return node.Load(files) })
}

// defaultAgentFile is where packages put the agent file.
const defaultAgentFile = "/etc/starling/agent.hcl"
