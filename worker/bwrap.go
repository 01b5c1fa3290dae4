package worker

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/distro"
)

const shmBytes = 64 << 20 // of /dev/shm

// Options that older versions of bubblewrap lack. All other options in use exist since 0.4.
const (
	optionNoUserns = "--disable-userns" // since 0.8
	optionSize     = "--size"           // since 0.7
)

// extras lists those options, each with the protection that is lost without it.
var extras = [...]struct{ option, loss string }{
	{optionNoUserns, "builds can create their own user namespaces, which exposes more kernel attack surface"},
	{optionSize, "files in /dev/shm are not limited to 64 MB and can fill the machine's memory"},
}

// obstacles are settings of the kernel, below /proc/sys, that keep bubblewrap from working.
var obstacles = [...]struct {
	file, value string
	root        bool // the setting also restricts root
	remedy      string
}{
	{"kernel/apparmor_restrict_unprivileged_userns", "1", false,
		"AppArmor allows user namespaces only with a profile; run as root: " + distro.InstallBubblewrapProfile()},
	{"kernel/unprivileged_userns_clone", "0", false, "run as root: " + distro.SetSysctl("userns-clone", "kernel.unprivileged_userns_clone=1")},
	{"user/max_user_namespaces", "0", true, "run as root: " + distro.SetSysctl("userns", "user.max_user_namespaces=10000")},
}

// SandboxRemedy names the kernel setting that keeps bubblewrap from working and how to change it, or returns "".
func SandboxRemedy(root bool) string { return strings.TrimPrefix(remedy("/proc/sys", root), "; ") }

// remedy returns advice for the first obstacle found, prefixed with "; ", or "" if there is none.
func remedy(sysctl string, root bool) string {
	for _, o := range obstacles {
		b, err := os.ReadFile(filepath.Join(sysctl, o.file))
		if err == nil && string(bytes.TrimSpace(b)) == o.value && (o.root || !root) {
			return "; " + o.remedy
		}
	}
	return ""
}

// bwrapArgs returns bubblewrap's options for a build.
func (b *box) bwrapArgs(c *command) []string {
	if c.root != nil {
		return b.hookRootArgs(c)
	}
	args := b.isolation(c, buildUID, buildUID)
	if image := c.ws.image; image != nil {
		args = append(args, image.mounts...)
	} else {
		args = append(args, b.hostMounts()...)
	}
	files := c.ws.accounts(c.network)
	if c.egress != nil {
		files["resolv.conf"] = c.ws.resolvConf()
	}
	for name, file := range files {
		args = append(args, "--ro-bind-try", file, "/etc/"+name)
	}
	args = append(append(args, b.kernelMounts()...),
		"--bind", c.ws.tmp(), inTmp, "--bind", c.ws.home(), inHome,
		"--bind", c.ws.cache, inCache, "--bind", c.ws.src(), inSrc, "--chdir", inSrc,
		"--ro-bind-try", c.ws.objects(), inObjects)
	if c.ws.image == nil {
		args = append(args, "--symlink", inTmp, "/var/tmp")
	}
	args = append(args, "--remount-ro", "/")
	return append(args, envArgs(b.environment(c, inSrc, inCache, inTmp, inHome))...)
}

// isolation returns the options for the namespaces of a sandbox.
func (b *box) isolation(c *command, uid, gid string) []string {
	args := []string{
		"--unshare-user", "--unshare-pid", "--unshare-ipc", "--unshare-uts", "--unshare-cgroup-try",
		"--uid", uid, "--gid", gid, "--hostname", buildHost,
		"--die-with-parent", "--new-session", "--unsetenv", markVar, // the only inherited variable that is not overwritten
	}
	if b.offers[optionNoUserns] {
		args = append(args, optionNoUserns)
	}
	if !c.network {
		args = append(args, "--unshare-net")
	}
	return append(args, egressOptions(c.egress)...)
}

// kernelMounts returns the options for /proc and /dev.
func (b *box) kernelMounts() []string {
	// Every mount is on disk and counted, or small, or read-only. /proc is read-only because under a root worker the build
	// could write kernel settings in /proc/sys, which bubblewrap leaves writable.
	args := []string{"--proc", "/proc", "--remount-ro", "/proc", "--dev", "/dev"}
	if b.offers[optionSize] {
		args = append(args, optionSize, fmt.Sprint(shmBytes))
	}
	return append(args, "--tmpfs", "/dev/shm", "--remount-ro", "/dev")
}

func envArgs(env map[string]string) (args []string) {
	for _, k := range slices.Sorted(maps.Keys(env)) {
		args = append(args, "--setenv", k, env[k])
	}
	return args
}

// systemMounts returns the options that mount the system's programs and their settings in a sandbox.
func (b *box) systemMounts() []string {
	args := []string{"--ro-bind", "/usr", "/usr"}
	for _, p := range []string{"/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32"} {
		if target, err := os.Readlink(p); err == nil {
			args = append(args, "--symlink", target, p)
		} else {
			args = append(args, "--ro-bind-try", p, p)
		}
	}
	return append(args, b.settings("/etc")...)
}

// hostMounts returns the options that mount the worker's programs in the sandbox.
func (b *box) hostMounts() []string {
	args := b.systemMounts()
	for _, p := range append(toolchainData[:], b.readOnly...) {
		args = append(args, "--ro-bind-try", p, p)
	}
	if b.rust.home != "" {
		args = append(args, "--ro-bind", b.rust.home, inRust, "--ro-bind", b.rust.bin, inCargo)
	}
	return args
}

// memfile returns a file in memory that holds args, each ended by a zero byte: the
// environment of a build does not belong in a command line that every user can read.
func memfile(args []string) (*os.File, error) {
	fd, err := unix.MemfdCreate("bwrap-args", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("sandbox: %w", err)
	}
	f := os.NewFile(uintptr(fd), "bwrap-args")
	var b bytes.Buffer
	for _, a := range args {
		b.WriteString(a)
		b.WriteByte(0)
	}
	if _, err := f.WriteAt(b.Bytes(), 0); err != nil {
		return nil, errors.Join(fmt.Errorf("sandbox: %w", err), f.Close())
	}
	return f, nil
}
