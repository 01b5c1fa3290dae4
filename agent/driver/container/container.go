package container

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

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
func (s *Store) Open(files, dataDir, volumesDir, secretsDir string, spec *starling.Container) (*Container, error) {
	c := &Container{keeper: s.Keeper, spec: spec, order: order{Store: s.Dir, DataDir: dataDir, DataMount: spec.DataDir, Secrets: secretsDir}}
	c.order.Volumes, c.order.ShmMB = volumesOf(volumesDir, spec), spec.ShmMB
	c.order.VolumesDir, c.order.ReleaseDir = volumesDir, filepath.Dir(files)
	c.order.Runtime, _ = FindRuntime(s.Runtime) // Check and the launcher report a missing one
	img, err := oci.Open(files)
	if err != nil {
		return c, err
	}
	var layers []string
	for _, id := range slices.Backward(img.LayerIDs()) {
		if !slices.Contains(layers, id) { // overlayfs refuses a repeated layer
			layers = append(layers, id)
		}
	}
	if c.user, err = s.lookUpAccount(layers, cmp.Or(spec.User, img.Config.User)); err != nil {
		return c, err
	}
	c.order.Layers, c.order.Declared = layers, declaredVolumes(img)
	c.image, c.order.User, c.order.WorkDir = *img, c.user.User, filepath.Join("/", img.Config.WorkingDir)
	return c, nil
}

// HostUID returns the host's ID for the container's user.
func (c *Container) HostUID() int { return IDs.First + int(c.user.UID) }

// Env returns the variables that the image and its user define.
func (c *Container) Env() map[string]string {
	env := map[string]string{"PATH": defaultPath, "HOME": cmp.Or(c.user.home, "/")}
	// Some servers listen only on $HOSTNAME. In the host's network, the proxy and health checks would then miss them.
	if name, err := os.Hostname(); err == nil && c.spec.Port != 0 {
		env["HOSTNAME"] = name
	}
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

// signalOf reads a signal as images name it: SIGQUIT, QUIT, 3, SIGRTMIN+3 or SIGRTMAX-1. Zero: it is none.
func signalOf(name string) unix.Signal {
	const realtimeMin, realtimeMax = 34, 64 // as glibc numbers them
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	number, base, least := name, 0, 1
	if offset, ok := strings.CutPrefix(name, "RTMIN"); ok {
		number, base, least = offset, realtimeMin, realtimeMin
	} else if offset, ok := strings.CutPrefix(name, "RTMAX"); ok {
		number, base, least = offset, realtimeMax, realtimeMin
	}
	if n, err := strconv.Atoi(cmp.Or(number, "0")); err == nil && base+n >= least && base+n <= realtimeMax {
		return unix.Signal(base + n)
	}
	aliases := map[string]string{"CLD": "CHLD", "IOT": "ABRT", "POLL": "IO"}
	return unix.SignalNum("SIG" + cmp.Or(aliases[name], name))
}
