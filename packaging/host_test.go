package packaging

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	rootVariable     = "STARLING_DEBIAN_ROOT" // made by debian-root.sh
	stepTimeout      = 3 * time.Minute
	shutdownTimeout  = time.Minute
	sharedFolder     = "/srv/shared" // the same on all hosts, and where their scripts begin
	variablesOfShell = "/root/variables"
)

// sh runs a script on this computer, at the top of the repository.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	for end := time.Now().Add(stepTimeout); ; time.Sleep(500 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// host is a container in which systemd has booted a fresh Debian. It reaches other hosts and nothing else.
type host struct {
	t          *testing.T
	name, addr string
	pid        string // of its systemd
}

// bootScript runs in a mount namespace of its own. systemd-nspawn begins in a new cgroup and sees version 2 only,
// so that it needs no systemd outside, and makes all its cgroups below that one.
const bootScript = `
root=$1 dir=$2 cgroup=$3 name=$4 shared=$5
mount -t tmpfs tmpfs "$dir"
mkdir "$dir"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=$root,upperdir=$dir/changes,workdir=$dir/work" "$dir/root"
echo "$name" >"$dir/root/etc/hostname"
echo "127.0.0.1 localhost" >"$dir/root/etc/hosts"
rm -f "$dir/root/etc/resolv.conf"
echo $$ >"$cgroup/cgroup.procs"
mount --bind "$(findmnt -fnt cgroup2 -o TARGET)" /sys/fs/cgroup
mount -t tmpfs tmpfs /run
exec systemd-nspawn --boot --directory "$dir/root" --machine "$name" --bind "$shared" \
	--register=no --keep-unit --private-network --link-journal=no --console=read-only \
	--system-call-filter=pidfd_getfd # with which agents switch releases at one port
`

// boot starts a host, which is shut down when the test ends. The first one has no hub, and is that of the others.
func boot(t *testing.T, hub *host, shared, name, addr string) *host {
	t.Helper()
	h := &host{t: t, name: name, addr: addr}
	cgroup := sh(t, `d=$(mktemp -d "$(findmnt -fnt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/host-XXXXXX"); chmod 755 "$d"; echo "$d"`)
	t.Cleanup(func() { sh(t, `find "$1" -type d -delete`, cgroup) })
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "bash", "-euc", bootScript, "bash",
		os.Getenv(rootVariable), t.TempDir(), cgroup, name, shared+":"+sharedFolder)
	var console strings.Builder
	cmd.Stdout, cmd.Stderr = &console, &console
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = shutdownTimeout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var result error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result = cmd.Wait()
	}()
	t.Cleanup(func() { <-ended })
	eventually(t, func() error {
		select {
		case <-ended:
			t.Fatalf("%s has ended: %v\n%s", name, result, &console)
		default:
		}
		b, err := os.ReadFile(filepath.Join(cgroup, "payload/init.scope/cgroup.procs"))
		if pids := strings.Fields(string(b)); len(pids) == 1 {
			h.pid = pids[0]
			return nil
		}
		return errors.Join(fmt.Errorf("%s does not boot", name), err)
	})
	h.await("systemctl is-active multi-user.target")
	h.run("mkdir /run/proc; mount -t proc proc /run/proc") // bubblewrap needs a whole one, as real hosts have
	if hub == nil {
		h.run("ip link add eth0 address 02:00:00:00:00:01 type bridge")
	} else {
		sh(t, `nsenter --target $1 --net ip link add $2 up master eth0 type veth peer name eth0 netns $3`, hub.pid, name, h.pid)
	}
	h.run("ip address add " + addr + "/24 dev eth0; ip link set eth0 up")
	return h
}

// try runs a script as root. What it exports holds for later ones, as in one terminal.
func (h *host) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", h.pid, "--all", "--root", "--wd", "bash", "-eu", "-c",
		fmt.Sprintf("touch %[1]s; . %[1]s; cd %s; trap 'echo \"failed: $BASH_COMMAND\"' ERR\n%s\nexport -p >%[1]s", variablesOfShell, sharedFolder, script))
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s# %s\n%s%w", h.name, script, out, err)
	}
	return strings.TrimSpace(string(out)), err
}

func (h *host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// says runs a script whose output must have all of some texts.
func (h *host) says(script string, texts ...string) {
	h.t.Helper()
	if err := h.check(script, texts); err != nil {
		h.t.Error(err)
	}
}

// await repeats a script until it succeeds, and its output has all of some texts.
func (h *host) await(script string, texts ...string) {
	h.t.Helper()
	eventually(h.t, func() error { return h.check(script, texts) })
}

func (h *host) check(script string, texts []string) error {
	out, err := h.try(script)
	for _, text := range texts {
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("%s# %s\n%s\nlacks %q", h.name, script, out, text)
		}
	}
	return err
}

func (h *host) write(file, content string) {
	h.t.Helper()
	h.run("cat >" + file + " <<'END'\n" + content + "\nEND")
}
