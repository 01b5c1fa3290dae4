package starling

import (
	"cmp"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Container says that an app's artifacts are container images, and how machines run them.
type Container struct {
	// Entrypoint replaces the image's entrypoint and discards its command. DeploySpec.Run replaces only the command.
	Entrypoint []string `json:"entrypoint,omitempty"`
	// User replaces the image's user: NAME, UID, NAME:GROUP or UID:GID.
	User string `json:"user,omitempty"`
	// DataDir is a second path in the container for the app's data directory.
	DataDir string `json:"data_dir,omitempty"`
	// NoInit makes the image's program process 1.
	NoInit bool `json:"no_init,omitempty"`
	// Port gives the container a private network, and is the port in it to which the proxy forwards DeploySpec.Port.
	Port int `json:"port,omitempty"`
	// Ports is Port for each name in DeploySpec.Ports.
	Ports map[string]int `json:"ports,omitempty"`
	// Volumes are the paths that each machine keeps across containers, by name. A new volume starts with the image's files.
	Volumes map[string]string `json:"volumes,omitempty"`
	// ShareVolumes says that several containers can safely use the volumes at once, so releases may overlap.
	ShareVolumes bool `json:"share_volumes,omitempty"`
	// ShmMB is the size of /dev/shm. Zero: 64.
	ShmMB int `json:"shm_mb,omitempty"`
}

// Equal reports whether two settings, which may be nil, run an image in the same way.
func (c *Container) Equal(o *Container) bool {
	if c == nil || o == nil {
		return c == o
	}
	return slices.Equal(c.Entrypoint, o.Entrypoint) && c.User == o.User && c.DataDir == o.DataDir && c.NoInit == o.NoInit &&
		c.Port == o.Port && maps.Equal(c.Ports, o.Ports) && maps.Equal(c.Volumes, o.Volumes) && c.ShmMB == o.ShmMB
}

const (
	maxVolumes = 32
	maxShmMB   = 1 << 22
)

// exclusiveData says why a single-process spec's kept paths should have one container at a time, or returns "".
// A server may hold its state in memory, and a PID file does not exclude a process of another container.
func (d *DeploySpec) exclusiveData() string {
	switch c := d.Container; {
	case c == nil || c.ShareVolumes:
	case len(c.Volumes) > 0:
		return "the container has volumes, and share_volumes is not set"
	case c.DataDir != "" && (d.Health == nil || d.Health.HTTP == ""):
		return "the container has a data_dir, and no HTTP health check shows an HTTP service"
	}
	return ""
}

func (d *DeploySpec) validateContainer() error {
	switch c := d.Container; {
	case c == nil:
	case d.SystemdUnit != "":
		return Invalidf("deploy.systemd_unit", "cannot be combined with a container image")
	case d.User != "":
		return WithHint("deploy.user", "set user in the container block", "names a user of the host, and containers have their own")
	case c.User != "" && !containerUserRE().MatchString(c.User):
		return Invalidf("deploy.container.user", "%.80q: use a name or number, optionally followed by :GROUP", c.User)
	case c.DataDir != "" && (!path.IsAbs(c.DataDir) || CheckPath(c.DataDir[1:]) != nil):
		return Invalidf("deploy.container.data_dir", "%.80q is not a clean absolute path below /", c.DataDir)
	case c.ShmMB < 0 || c.ShmMB > maxShmMB:
		return Invalidf("deploy.container.shm_mb", "%d is not between 1 and %d", c.ShmMB, maxShmMB)
	default:
		return cmp.Or(d.validateContainerPorts(), c.validateVolumes())
	}
	return nil
}

func (c *Container) hasPrivateNetwork() bool { return c != nil && c.Port != 0 }

func (d *DeploySpec) validateContainerPorts() error {
	const field = "deploy.container.ports"
	c := d.Container
	switch {
	case c.Port < 0 || c.Port > math.MaxUint16:
		return Invalidf("deploy.container.port", "%d is not between 1 and 65535", c.Port)
	case c.Port == 0 && len(c.Ports) > 0:
		return Invalidf(field, "needs container.port: set it to the image's main port")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Ports)) {
		_, declared := d.Ports[name]
		for _, p := range d.Processes {
			_, own := p.Ports[name]
			declared = declared || own
		}
		if !declared {
			return Invalidf(field, "%.40q has no public port: add it to ports in the deploy or process block", name)
		}
		if port := c.Ports[name]; port < 1 || port > math.MaxUint16 {
			return Invalidf(field+"."+name, "%d is not between 1 and 65535", port)
		}
	}
	return nil
}

// validatePrivateSwitch refuses the switch methods that cannot reach a private network.
func (d *DeploySpec) validatePrivateSwitch() error {
	const conflict = "cannot be combined with container.port, which uses the proxy"
	switch {
	case !d.Container.hasPrivateNetwork():
	case d.Switch == SwitchStopFirst:
		return Invalidf("deploy.switch", "%q %s: write alone = true instead", d.Switch, conflict)
	case d.Switch == SwitchSockets:
		return Invalidf("deploy.switch", "%q %s: remove one of the two", d.Switch, conflict)
	case d.ListenFDs:
		return Invalidf("deploy.listen_fds", "%s: remove one of the two", conflict)
	}
	return nil
}

func (c *Container) validateVolumes() error {
	const field = "deploy.container.volumes"
	if len(c.Volumes) > maxVolumes {
		return Invalidf(field, "an app can have at most %d volumes", maxVolumes)
	}
	taken := map[string]bool{c.DataDir: true}
	for _, name := range slices.Sorted(maps.Keys(c.Volumes)) {
		at := c.Volumes[name]
		top, _, _ := strings.Cut(strings.TrimPrefix(at, "/"), "/")
		switch {
		case !volumeNameRE().MatchString(name):
			return WithHint(field, `write volumes = { data = "/var/lib/app" }`, "%.40q: a name has at most 64 lower-case letters, digits, dashes and underscores", name)
		case !path.IsAbs(at) || CheckPath(at[1:]) != nil:
			return Invalidf(field+"."+name, "%.80q is not a clean absolute path below /", at)
		case top == "proc" || top == "sys" || top == "dev":
			return Invalidf(field+"."+name, "/%s is reserved for the container runtime", top)
		case taken[at]:
			return Invalidf(field+"."+name, "%.80q is already kept by data_dir or another volume", at)
		}
		taken[at] = true
	}
	return nil
}

var transientPathRE = lazyregexp.New(`^/(?:(?:proc|sys|dev|run|var/run|var/log|var/cache)(?:/|$)|(?:var/)?tmp$|$)|\.sock$`)

// IsTransientPath reports whether a VOLUME of an image is for sockets, caches, logs or temporary files, which are not kept.
func IsTransientPath(at string) bool { return transientPathRE().MatchString(at) }

var volumeNameRE = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,63}$`)
