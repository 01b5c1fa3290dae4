package proc

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/sockets"
)

// Launcher is a program that runs a command in a container. It runs as the agent's user, and is the parent of the container's process 1.
type Launcher struct {
	Argv []string `json:"argv"` // the command is appended
	// StopSignal replaces the signal that asks the command to exit. Zero: none.
	StopSignal unix.Signal `json:"stop_signal,omitempty"`
}

// hiddenPrefix keeps an app's variables, such as LD_PRELOAD, from affecting the programs that start it.
const hiddenPrefix = "STARLING_ENV_"

// HideEnv returns an environment from which LaunchedEnv restores env.
func HideEnv(env []string) []string {
	hidden := make([]string, len(env))
	for i, entry := range env {
		hidden[i] = hiddenPrefix + entry
	}
	return hidden
}

// LaunchedEnv returns the environment for the command that this process is to start.
func LaunchedEnv() (env []string) {
	for _, entry := range os.Environ() {
		if entry, ok := strings.CutPrefix(entry, hiddenPrefix); ok {
			env = append(env, entry)
		}
	}
	return env
}

// launched returns the command that starts c's launcher, or c if it has none.
func (c Command) launched() Command {
	if c.Launcher == nil {
		return c
	}
	visible := slices.DeleteFunc(slices.Clone(c.Env), func(entry string) bool {
		return !strings.HasPrefix(entry, EnvAppDir+"=") && PortsOf([]string{entry}) == nil
	})
	c.Argv, c.Env, c.Dir, c.User = slices.Concat(c.Launcher.Argv, c.Argv), append(visible, HideEnv(c.Env)...), "/", ""
	return c
}

// bindPrivileged binds a container's socket to one of the app's ports below 1024. A user namespace cannot do that
// in the host's network. It reports false for any other call, which the kernel then handles.
func (g *bindGuard) bindPrivileged(n *seccompNotice) (handled bool, err error) {
	at, ok := boundAddress(int(n.Pid), uintptr(n.Args[1]), int(n.Args[2]))
	if !ok || at.Port() >= 1024 || !slices.Contains(g.ports, at.Port()) {
		return false, nil
	}
	fd, err := sockets.Duplicate(int(n.Pid), int(int32(n.Args[0])))
	if err != nil {
		return true, err
	}
	defer func() { _ = unix.Close(fd) }() // the program keeps its own
	domain, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return true, err
	}
	return true, unix.Bind(fd, sockaddrOf(domain, at))
}

func sockaddrOf(domain int, at netip.AddrPort) unix.Sockaddr {
	if domain == unix.AF_INET && at.Addr().Is4() {
		return &unix.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}
	}
	return &unix.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16()}
}
