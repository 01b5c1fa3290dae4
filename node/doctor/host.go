package doctor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker"
)

// SocketBufferBytes is the limit that QUIC needs for its socket buffers.
const SocketBufferBytes = 7_500_000

const (
	commandTimeout = 10 * time.Second
	// nobodyID stands in for a worker's user that does not exist yet.
	nobodyID = 65534
)

// Host checks that this host can run the given roles. workerUser is the worker's account; empty means the current user.
func Host(ctx context.Context, roles []starling.Role, workerUser string) Findings {
	all := Findings{kernel(), buffers(), clockSync()}
	if slices.Contains(roles, starling.RoleWorker) {
		all = append(all, git(ctx), sandbox(ctx, workerUser))
	}
	return all
}

var versionPattern = regexp.MustCompile(`(\d+)\.(\d+)`)

// atLeast reports whether the first version number in text is major.minor or later.
func atLeast(text string, major, minor int) bool {
	var have [2]int
	if _, err := fmt.Sscanf(versionPattern.FindString(text), "%d.%d", &have[0], &have[1]); err != nil {
		return false
	}
	return slices.Compare(have[:], []int{major, minor}) >= 0
}

func kernel() Finding {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return Finding{"kernel", Warning, err.Error(), ""}
	}
	release := "Linux " + unix.ByteSliceToString(name.Release[:])
	if !atLeast(release, 5, 6) {
		return Finding{"kernel", Warning, release + " cannot hand a port from one release to the next", `upgrade to Linux 5.6 or later, or set switch = "proxy" in apps`}
	}
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err != nil {
		return Finding{"kernel", Warning, release + " without cgroup v2: CPU limits do not work, and memory limits are approximate", "boot with systemd.unified_cgroup_hierarchy=1"}
	}
	return Finding{"kernel", OK, release + " with cgroup v2", ""}
}

func buffers() Finding {
	fix := fmt.Sprintf("sysctl -w net.core.rmem_max=%d net.core.wmem_max=%[1]d, and put both into /etc/sysctl.d; in a container, on its host", SocketBufferBytes)
	for _, name := range []string{"rmem_max", "wmem_max"} {
		text, err := os.ReadFile("/proc/sys/net/core/" + name)
		if err != nil {
			return Finding{"socket buffers", Warning, "cannot read net.core." + name, fix}
		}
		if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err != nil || n < SocketBufferBytes {
			return Finding{"socket buffers", Warning, fmt.Sprintf("net.core.%s is %d, which slows down transfers", name, n), fix}
		}
	}
	return Finding{"socket buffers", OK, "large enough", ""}
}

const clockFix = "run an NTP client: timedatectl set-ntp true"

func clockSync() Finding {
	if state, err := unix.Adjtimex(&unix.Timex{}); err != nil || state == unix.TIME_ERROR {
		return Finding{"clock", Warning, "not synchronised", clockFix}
	}
	return Finding{"clock", OK, "synchronised", ""}
}

func output(ctx context.Context, as *syscall.Credential, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: as}
	out, err := cmd.CombinedOutput()
	return starling.Clip(strings.TrimSpace(string(out)), 300), err
}

func git(ctx context.Context) Finding {
	const fix = "install git 2.32 or later: apt-get install git"
	switch version, err := output(ctx, nil, "git", "--version"); {
	case err != nil:
		return Finding{"git", Failed, "a worker needs git: " + err.Error(), fix}
	case !atLeast(version, 2, 32):
		return Finding{"git", Failed, version + " is too old for a worker", fix}
	default:
		return Finding{"git", OK, version, ""}
	}
}

// sandbox tries bubblewrap as the worker's user, for whom it may be restricted while it works for root.
func sandbox(ctx context.Context, workerUser string) Finding {
	if _, err := exec.LookPath("bwrap"); err != nil {
		return Finding{"sandbox", Failed, "a worker needs bubblewrap", "apt-get install bubblewrap"}
	}
	var as *syscall.Credential
	if workerUser != "" && os.Geteuid() == 0 {
		as = &syscall.Credential{Uid: nobodyID, Gid: nobodyID}
		if u, err := user.Lookup(workerUser); err == nil {
			if _, err := fmt.Sscan(u.Uid+" "+u.Gid, &as.Uid, &as.Gid); err != nil {
				return Finding{"sandbox", Warning, err.Error(), ""}
			}
		}
	}
	out, err := output(ctx, as, "bwrap", "--unshare-user", "--unshare-pid", "--unshare-net", "--ro-bind", "/", "/", "--proc", "/proc", "--dev", "/dev", "true")
	if err != nil {
		return Finding{"sandbox", Failed, "bubblewrap does not work: " + cmp.Or(out, err.Error()),
			cmp.Or(worker.SandboxRemedy(as == nil && os.Geteuid() == 0), "allow user namespaces and mounting /proc, which containers often forbid")}
	}
	return Finding{"sandbox", OK, "bubblewrap works", ""}
}

// DockerfilesCheck names the finding about the engine.
const DockerfilesCheck = "Dockerfiles"

// Dockerfiles tries the engines as the current user. It never warns, because only the leader knows whether an app needs it.
func Dockerfiles(ctx context.Context) Finding {
	engine, err := worker.CheckDockerfiles(ctx)
	if err != nil {
		return Finding{DockerfilesCheck, OK, "optional, and not available: " + strings.Join(strings.Fields(err.Error()), " "), ""}
	}
	return Finding{DockerfilesCheck, OK, "a new worker would build with " + engine, ""}
}
