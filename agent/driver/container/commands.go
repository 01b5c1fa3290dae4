package container

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/agent/netns"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Service implements driver.Launcher.
func (c *Container) Service(cmd proc.Command, d *starling.DeploySpec, forward map[int]int) proc.Command {
	o := c.order
	o.Network = c.network(forward)
	o.Init = !c.spec.NoInit && !d.PassesSockets() // LISTEN_PID must be the program's own
	cmd.Argv = c.argv(cmd.Argv)
	cmd = c.launch(cmd, o)
	if d.StopSignal == "" {
		cmd.Launcher.StopSignal = signalOf(c.image.Config.StopSignal)
	}
	return cmd
}

// OneOff implements driver.Launcher.
func (c *Container) OneOff(cmd proc.Command) proc.Command {
	o := c.order
	o.Init = true
	cmd.TreeID, cmd.JoinsRunningTree = 0, false // it leaves nothing running, and a timeout must kill all of it
	return c.launch(cmd, o)
}

// Beside implements driver.Launcher.
func (c *Container) Beside(cmd proc.Command, pid int) proc.Command {
	o := c.order
	o.Join = pid
	return c.launch(cmd, o)
}

func (c *Container) launch(cmd proc.Command, o order) proc.Command {
	o.Keeper = c.keeper[min(1, len(c.keeper)):]
	if o.Network == nil {
		o.Network = c.network(nil)
	}
	text, err := json.Marshal(o)
	if err != nil {
		panic("starling: cannot marshal the container's launch spec: " + err.Error()) // plain data: unreachable
	}
	cmd.Launcher = &proc.Launcher{Argv: slices.Concat(c.keeper, []string{Arg, string(text)})}
	return cmd
}

// network returns nil for a container on the host's network.
func (c *Container) network(forward map[int]int) *netns.Config {
	if c.spec.Port == 0 {
		return nil
	}
	tool, _ := netns.FindTool() // the launcher reports a missing one
	return &netns.Config{Tool: tool, Forward: forward}
}

// ExposedPorts implements driver.Launcher.
func (c *Container) ExposedPorts() (ports []int) {
	for name := range c.image.Config.ExposedPorts {
		if port, err := strconv.Atoi(strings.TrimSuffix(name, "/tcp")); err == nil {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return ports
}
