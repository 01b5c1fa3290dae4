package container

import (
	"encoding/json"
	"slices"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Service implements driver.Launcher.
func (c *Container) Service(cmd proc.Command, d *starling.DeploySpec) proc.Command {
	o := c.order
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
	text, err := json.Marshal(o)
	if err != nil {
		panic("starling: cannot marshal the container's launch spec: " + err.Error()) // plain data: unreachable
	}
	cmd.Launcher = &proc.Launcher{Argv: slices.Concat(c.keeper, []string{Arg, string(text)})}
	return cmd
}
