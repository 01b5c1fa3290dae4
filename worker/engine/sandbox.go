package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
)

// sandbox is a shell script to run beside the engine, which it finds in $ENGINE.
type sandbox struct {
	script  string
	args    []string
	options []string // for bubblewrap: mounts
	env     map[string]string
	files   map[string]string // for /etc/containers, beside the settings
	network bool
	output  io.Writer
}

// addSecrets passes secrets in the environment, because any user can read a command line. Both engines have this flag.
func (s *sandbox) addSecrets(r Request, ids []string) {
	for i, id := range ids {
		value, ok := r.Secrets[id]
		if !ok {
			value, ok = r.Secrets[dockerfile.SecretName(id)]
		}
		if variable := fmt.Sprint("SECRET_", i); ok {
			s.env[variable], s.args = value, append(s.args, "--secret=id="+id+",env="+variable)
		}
	}
}

const (
	forbidUserNamespaces = `echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"`
	// runc refuses to start without a cgroup file system, although it uses none here.
	prelude = "set -e; umask 022; mount -n -t cgroup2 -o ro cgroup2 /sys/fs/cgroup\n"
)

// run runs a sandbox with new temporary directories, and removes those: buildah leaves copies of secrets there.
func (e *Engine) run(ctx context.Context, run Runner, scratch string, s sandbox) (err error) {
	dir, err := os.MkdirTemp(scratch, "probe-") // the name by which a worker finds what a crash has left
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.IDs.RemoveAll(context.WithoutCancel(ctx), dir)) }()
	options, err := e.options(dir, s)
	if err != nil {
		return err
	}
	ns, err := e.IDs.Open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ns.Close()) }()
	var outer []string
	if os.Geteuid() == 0 {
		outer = e.reachable(options)
	}
	for name, value := range s.env {
		options = append(options, "--setenv", name, value)
	}
	inner := []string{"/bin/sh", "-c", forbidUserNamespaces, "sh", e.host.Bwrap, "--args", "3", "--info-fd", "4", "--", "/bin/sh", "-c", prelude + s.script, "sh"}
	return run(ctx, Command{Argv: slices.Concat(outer, ns.Enter, inner, s.args), Options: options, Output: s.output})
}

// options fills dir, and returns bubblewrap's options.
func (e *Engine) options(dir string, s sandbox) (options []string, err error) {
	options = append(options,
		"--unshare-pid", "--unshare-ipc", "--unshare-uts", "--unshare-cgroup", "--hostname", "starling-build",
		"--die-with-parent", "--new-session", "--cap-add", "ALL", "--proc", "/proc", "--dev", "/dev", "--dir", "/sys/fs/cgroup",
		"--setenv", "ENGINE", e.program, "--setenv", "RUNTIME", e.runtime, "--setenv", "HOME", "/tmp", "--setenv", "XDG_RUNTIME_DIR", "/run", "--setenv", "TMPDIR", "/var/tmp",
		"--setenv", "CONTAINERS_STORAGE_CONF", "/etc/containers/storage.conf", "--setenv", "_CONTAINERS_USERNS_CONFIGURED", "1")
	// Current versions of buildah refuse to start without netavark, although builds use the sandbox's network and never run it.
	options = append(options, "--symlink", "/bin/false", "/helpers/netavark")
	if !s.network {
		options = append(options, "--unshare-net")
	}
	for _, at := range []string{"/tmp", "/run", "/var", "/var/tmp", "/etc/containers", "/etc/cni"} {
		err = errors.Join(err, os.MkdirAll(dir+at, 0o700))
		options = append(options, "--bind", dir+at, at)
	}
	for _, files := range []map[string]string{e.driver().settings(), s.files} {
		for name, text := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, "etc/containers", name), []byte(text), 0o700))
		}
	}
	for name, text := range map[string]string{"/etc/passwd": "root:x:0:0::/tmp:/bin/sh\n", "/etc/hosts": "127.0.0.1 localhost\n", "/etc/resolv.conf": ""} {
		err = errors.Join(err, os.WriteFile(dir+name, []byte(text), 0o600))
		options = append(options, "--ro-bind", dir+name, name)
	}
	options = append(options, e.host.Mounts...)
	for _, program := range []string{e.program, e.runtime} {
		switch bin, lib := filepath.Dir(program), filepath.Join(program, "../../lib"); {
		case strings.HasPrefix(program, "/usr/"):
		case strings.HasSuffix(bin, "bin"): // as in a conda environment
			options = append(options, "--ro-bind", bin, bin, "--ro-bind-try", lib, lib)
		default:
			return nil, fmt.Errorf("the sandbox would see all files beside %s: move it to a bin directory", program)
		}
	}
	return append(append(options, s.options...), "--remount-ro", "/", "--chdir", "/"), errors.Join(err, e.IDs.Give(dir))
}

// reachable returns a command that mounts the sources of options where any user can reach them, and changes options to match.
// The sandbox of a root worker is set up by a user who cannot enter the data directory.
func (e *Engine) reachable(options []string) []string {
	argv := []string{e.host.Bwrap, "--die-with-parent", "--cap-add", "ALL", "--dev-bind", "/", "/", "--tmpfs", "/sys"}
	for i, option := range options {
		if option != "--bind" && option != "--ro-bind" && option != "--ro-bind-try" || slices.Contains(e.host.Mounts, options[i+1]) {
			continue
		}
		at := fmt.Sprint("/sys/", i) // a directory that exists everywhere, and has no programs
		argv, options[i+1] = append(argv, option, options[i+1], at), at
	}
	return append(argv, "--")
}
