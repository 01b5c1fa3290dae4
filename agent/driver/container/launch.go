package container

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/netns"
	"github.com/starlingdeploy/starling/agent/proc"
)

// Arg follows the keeper's arguments, and makes the starling binary call Main with the arguments after it.
const Arg = "--container"

// order is the launcher's first argument. It holds no secrets.
type order struct {
	Store     string            `json:"store"`
	Runtime   string            `json:"runtime"`
	Keeper    []string          `json:"keeper"` // the arguments that come before InitArg
	Layers    []string          `json:"layers"` // the topmost first
	User      specs.User        `json:"user"`
	WorkDir   string            `json:"work_dir"`
	DataDir   string            `json:"data_dir"`
	DataMount string            `json:"data_mount,omitempty"`
	Volumes   map[string]string `json:"volumes,omitempty"`  // directories of the host, by path in the container
	Declared  []string          `json:"declared,omitempty"` // the image's VOLUME paths
	// VolumesDir, ReleaseDir and RunningDir hold the unnamed volumes.
	VolumesDir string        `json:"volumes_dir,omitempty"`
	ReleaseDir string        `json:"release_dir,omitempty"`
	RunningDir string        `json:"running_dir,omitempty"`
	ShmMB      int           `json:"shm_mb,omitempty"`
	Secrets    string        `json:"secrets,omitempty"` // a directory
	Network    *netns.Config `json:"network,omitempty"` // nil: the host's
	Init       bool          `json:"init,omitempty"`
	Preflight  bool          `json:"preflight,omitempty"` // with Init: only load the program
	Join       int           `json:"join,omitempty"`      // the launcher of a running container in which to run; 0: start one
}

// Main is the launcher. args are an order and the command. It replaces this process with the runtime, or returns an error.
func Main(args []string) error {
	var o order
	if len(args) < 2 || json.Unmarshal([]byte(args[0]), &o) != nil {
		return errors.New("start a container: invalid arguments")
	}
	switch {
	case o.Runtime == "":
		return errors.New("start a container: this machine has no container runtime")
	case len(o.Layers) == 0:
		return errors.New("start a container: the image is not unpacked")
	}
	runtime.LockOSThread() // this thread gets the mount namespace, and calls exec
	err := lendPipes(o.User)
	if err == nil && !o.Preflight { // a preflight exits by itself; see Container.Preflight
		err = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
	}
	var command []string
	if err == nil && o.Join != 0 {
		command, err = o.join(args[1:], proc.LaunchedEnv())
	} else if err == nil {
		command, err = o.create(args[1:], proc.LaunchedEnv())
	}
	if err == nil && o.Network != nil {
		err = o.enterNetwork()
	}
	if err == nil {
		err = unix.Exec(o.Runtime, append(o.runtimeArgs(), command...), []string{"PATH=" + defaultPath})
	}
	return fmt.Errorf("start a container: %w", err)
}

// enterNetwork moves this thread into the container's private network, which the runtime then passes on.
func (o *order) enterNetwork() error {
	if o.Join == 0 {
		return netns.Enter(*o.Network, o.Keeper)
	}
	return enterNamespace(o.Join, "net")
}

func enterNamespace(launcher int, kind string) error {
	ns, err := unix.Open(proc.File(launcher, "ns/"+kind), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("the container is not running: %w", err)
	}
	var own, other unix.Stat_t
	if unix.Stat("/proc/thread-self/ns/"+kind, &own) == nil && unix.Fstat(ns, &other) == nil && own.Ino == other.Ino {
		return errors.New("the container is not running yet")
	}
	return unix.Setns(ns, 0)
}

// runtimeArgs keep the runtime from making a cgroup. runc has no option for that, but in rootless mode it accepts read-only cgroups.
func (o *order) runtimeArgs() []string {
	noCgroup := "--rootless=true"
	if strings.Contains(filepath.Base(o.Runtime), "crun") {
		noCgroup = "--cgroup-manager=disabled"
	}
	return []string{o.Runtime, "--root", filepath.Join(bundleDir, "state"), noCgroup}
}

func containerID(launcher int) string { return "starling-" + strconv.Itoa(launcher) }

// lendPipes lets the container's user open its standard files by name, as /dev/stdout.
func lendPipes(u specs.User) error {
	for fd := range 3 {
		var st unix.Stat_t
		if unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
			if err := unix.Fchown(fd, IDs.First+int(u.UID), IDs.First+int(u.GID)); err != nil {
				return err
			}
		}
	}
	return nil
}

// join enters another launcher's mount namespace, and returns the runtime's command that runs argv in its container.
func (o *order) join(argv, env []string) ([]string, error) {
	if err := errors.Join(unix.Unshare(unix.CLONE_FS), enterNamespace(o.Join, "mnt")); err != nil {
		return nil, err
	}
	awaitProgram(o.Join)
	fd, err := unix.MemfdCreate("process.json", 0)
	if err != nil {
		return nil, err
	}
	name := "/proc/self/fd/" + strconv.Itoa(fd)
	return []string{"exec", "--process", name, containerID(o.Join)}, writeJSON(name, o.process(argv, env))
}

func writeJSON(name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o600)
}
