package container

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Container is an image as one release runs it. It implements driver.Launcher.
type Container struct {
	keeper []string
	spec   *starling.Container
	image  oci.Image
	user   account
	order  order
}

// Open describes the unpacked image in a release's files. The Container is valid even with an error: its commands then fail,
// and never run on the host.
// secretsDir is empty if the release has no secret files.
func (s *Store) Open(files, dataDir, secretsDir string, spec *starling.Container) (*Container, error) {
	c := &Container{keeper: s.Keeper, spec: spec, order: order{Store: s.Dir, DataDir: dataDir, DataMount: spec.DataDir, Secrets: secretsDir}}
	c.order.Runtime, _ = FindRuntime(s.Runtime) // Check and the launcher report a missing one
	img, err := oci.Open(files)
	if err != nil {
		return c, err
	}
	var layers []string
	for _, id := range slices.Backward(img.DiffIDs) {
		if !slices.Contains(layers, id.Encoded()) { // overlayfs refuses a repeated layer
			layers = append(layers, id.Encoded())
		}
	}
	if c.user, err = s.lookUpAccount(layers, cmp.Or(spec.User, img.Config.User)); err != nil {
		return c, err
	}
	c.order.Layers = layers
	c.image, c.order.User, c.order.WorkDir = *img, c.user.User, filepath.Join("/", img.Config.WorkingDir)
	return c, nil
}

// HostUID returns the host's ID for the container's user.
func (c *Container) HostUID() int { return IDs.First + int(c.user.UID) }

// Env returns the variables that the image and its user define.
func (c *Container) Env() map[string]string {
	env := map[string]string{"PATH": defaultPath, "HOME": cmp.Or(c.user.home, "/")}
	for _, entry := range c.image.Config.Env {
		if name, value, ok := strings.Cut(entry, "="); ok && name != "" && !strings.HasPrefix(name, "STARLING_") && !strings.Contains(entry, "\x00") {
			env[name] = value
		}
	}
	return env
}

// CheckCommand refuses a process that would have nothing to run, or could not be stopped as the image says.
func (c *Container) CheckCommand(d *starling.DeploySpec) error {
	if len(c.argv(d.Run)) == 0 {
		return errors.New("the image has no entrypoint and no command: set deploy.run")
	}
	if name := c.image.Config.StopSignal; name != "" && d.StopSignal == "" && signalOf(name) == 0 {
		return fmt.Errorf("the image's stop signal %.20q is unknown: set deploy.stop_signal", name)
	}
	return nil
}

// argv combines entrypoint and command as Docker does.
func (c *Container) argv(run []string) []string {
	entrypoint, command := c.image.Config.Entrypoint, c.image.Config.Cmd
	if len(c.spec.Entrypoint) > 0 {
		entrypoint, command = c.spec.Entrypoint, nil
	}
	if len(entrypoint) == 1 && entrypoint[0] == "" {
		entrypoint = nil
	}
	if len(run) > 0 {
		command = run
	}
	return slices.Concat(entrypoint, command)
}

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

// signalOf reads a signal as images name it: SIGQUIT, QUIT, 3 or SIGRTMIN+3. Zero: it is none.
func signalOf(name string) unix.Signal {
	const realtimeMin, realtimeMax = 34, 64 // as glibc numbers them
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	number, realtime := strings.CutPrefix(name, "RTMIN")
	n, err := strconv.Atoi(cmp.Or(number, "0"))
	if realtime {
		n += realtimeMin
	}
	if err == nil && n > 0 && n <= realtimeMax {
		return unix.Signal(n)
	}
	return unix.SignalNum("SIG" + name)
}
