package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/internal/userns"
)

// Command is a sandbox to start.
type Command struct {
	Argv []string
	// Options are for descriptor 3, each ended by a zero byte. bubblewrap reports its child on descriptor 4.
	Options []string
	Output  io.Writer
}

// Runner runs a command, and returns when none of its processes is left.
type Runner func(context.Context, Command) error

// Host is what the worker provides for every sandbox.
type Host struct {
	Bwrap  string
	Mounts []string // bubblewrap's options for the system's programs and settings
	Run    Runner   // for work that no app's limits apply to
}

// Engine is a working installation of buildah.
type Engine struct {
	Version Version
	IDs     userns.IDs

	host             Host
	program, runtime string
}

// overlayTest mounts overlayfs as buildah will. Its fallbacks copy every layer in full. Without "volatile", unmounting
// would flush the whole file system.
const overlayTest = `cd /var/tmp && mkdir l u w m && mount -n -t overlay -o userxattr,volatile,lowerdir=l,upperdir=u,workdir=w overlay m ||
{ echo "it needs Linux 5.11, and a data directory that can hold overlayfs, such as ext4 or XFS"; exit 1; }
exec "$BUILDAH" --version`

// Find tests the buildah in PATH, with temporary files in scratch. Its errors say what to install or change.
func Find(ctx context.Context, host Host, scratch string) (_ *Engine, err error) {
	e := &Engine{host: host, program: firstProgram("buildah")}
	if e.program == "" {
		return nil, fmt.Errorf("buildah is missing: install buildah (%s or later for current syntax), crun and uidmap", current)
	}
	// Old versions of crun refuse what new versions of buildah write, so prefer a runtime that came with it.
	bin := filepath.Dir(e.program)
	if e.runtime = firstProgram(bin+"/crun", bin+"/runc", "runc", "/usr/sbin/runc", "crun"); e.runtime == "" {
		return nil, errors.New("buildah has no container runtime: install runc or crun")
	}
	if e.IDs, err = userns.Find(); err != nil {
		return nil, err
	}
	var said bytes.Buffer
	if err := e.run(ctx, host.Run, scratch, sandbox{script: overlayTest, output: &said}); err != nil {
		return nil, fmt.Errorf("buildah cannot run in the sandbox: %w", errors.Join(withOutput(err, &said), appArmorRemedy()))
	}
	_, version, _ := strings.Cut(said.String(), " version ")
	if _, err := fmt.Sscanf(version, "%d.%d", &e.Version[0], &e.Version[1]); err != nil || e.Version.before(oldest) {
		return nil, fmt.Errorf("buildah reports %.80q: install buildah %s or later", said.String(), current)
	}
	return e, nil
}

// firstProgram returns the real path of the first program that exists, or "".
func firstProgram(names ...string) string {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			if path, err = filepath.EvalSymlinks(path); err == nil {
				return path
			}
		}
	}
	return ""
}

func appArmorRemedy() error {
	const setting = "apparmor_restrict_unprivileged_userns"
	if b, err := os.ReadFile("/proc/sys/kernel/" + setting); err == nil && bytes.HasPrefix(b, []byte("1")) && os.Geteuid() != 0 {
		return errors.New("AppArmor restricts user namespaces: set kernel." + setting + "=0 with sysctl")
	}
	return nil
}

func withOutput(err error, said *bytes.Buffer) error {
	if err == nil || said.Len() == 0 {
		return err
	}
	return fmt.Errorf("%w: %.600s", err, strings.Join(strings.Fields(said.String()), " "))
}
