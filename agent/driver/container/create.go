package container

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/agent/proc"
)

// create prepares a bundle, and returns the runtime's command that runs it.
func (o *order) create(argv, env []string) ([]string, error) {
	binds, err := o.mountBundle()
	if err != nil {
		return nil, err
	}
	command := []string{"run", "--bundle", bundleDir}
	if n := os.Getenv("LISTEN_FDS"); n != "" { // from the keeper, never from the app
		command = append(command, "--preserve-fds", n)
		env = append(env, "LISTEN_PID=1", "LISTEN_FDS="+n, "LISTEN_FDNAMES="+os.Getenv("LISTEN_FDNAMES"))
	}
	if o.Init {
		init, err := initCommand(filepath.Join(bundleDir, initDir))
		if err != nil {
			return nil, err
		}
		mode := InitArg
		if o.Preflight {
			mode = PreflightArg
		}
		argv, env = slices.Concat(init, o.Keeper, []string{mode}, argv), append(proc.HideEnv(env), initEnv...)
	}
	config, err := o.runtimeConfig(o.process(argv, env), binds)
	if err != nil {
		return nil, err
	}
	return append(command, containerID(os.Getpid())), writeJSON(filepath.Join(bundleDir, "config.json"), config)
}
