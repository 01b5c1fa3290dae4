package packaging

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const shutdownTimeout = time.Minute

// host is a container in which systemd has booted a fresh Debian. It reaches other hosts and nothing else.
type host struct {
	t          *testing.T
	hub        *host // whose bridge connects the hosts; nil: this one
	name, addr string
	shared     string
	disk       string // mount point of its file system, in the mount namespace of process diskPID
	diskPID    string

	// These change with each boot.
	pid    string // of its systemd
	cgroup atomic.Pointer[string]
	off    chan struct{} // closed when it has stopped
}

// diskScript runs in a mount namespace of its own, which keeps the host's files until standard input is closed.
const diskScript = `
root=$1 dir=$2 name=$3
mount -t tmpfs tmpfs "$dir"
mkdir "$dir"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=$root,upperdir=$dir/changes,workdir=$dir/work" "$dir/root"
echo "$name" >"$dir/root/etc/hostname"
echo "127.0.0.1 localhost" >"$dir/root/etc/hosts"
rm -f "$dir/root/etc/resolv.conf"
echo mounted
exec cat
`

// bootScript runs in a copy of that namespace. systemd-nspawn begins in a new cgroup and sees version 2 only,
// so that it needs no systemd outside, and makes all its cgroups below that one.
const bootScript = `
dir=$1 cgroup=$2 name=$3 shared=$4
echo $$ >"$cgroup/cgroup.procs"
mount --bind "$(findmnt -fnt cgroup2 -o TARGET)" /sys/fs/cgroup
mount -t tmpfs tmpfs /run
exec systemd-nspawn --boot --directory "$dir/root" --machine "$name" --bind "$shared" \
	--register=no --keep-unit --private-network --link-journal=no --console=read-only \
	--system-call-filter=pidfd_getfd # with which agents switch releases at one port
`

// boot starts a new host, which is shut down when the test ends. The first one has no hub, and is that of the others.
func boot(t *testing.T, hub *host, shared, name, addr string) *host {
	t.Helper()
	h := &host{t: t, hub: hub, name: name, addr: addr, shared: shared, disk: t.TempDir()}
	h.createDisk()
	h.powerOn()
	h.connect()
	h.await("systemctl is-active multi-user.target")
	h.run("mkdir /run/proc; mount -t proc proc /run/proc") // bubblewrap needs a whole one, as real hosts have
	return h
}

func (h *host) createDisk() {
	cmd := exec.CommandContext(h.t.Context(), "unshare", "--mount", "bash", "-euc", diskScript, "bash", os.Getenv(rootVariable), h.disk, h.name)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	cmd.Cancel = in.Close
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = cmd.Wait() }) // it reports the cancellation
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		h.t.Fatalf("the disk of %s: %v", h.name, err)
	}
	h.diskPID = strconv.Itoa(cmd.Process.Pid)
}

// powerOn returns when systemd runs. The host has no network yet.
func (h *host) powerOn() {
	t := h.t
	t.Helper()
	cgroup := sh(t, `d=$(mktemp -d "$(findmnt -fnt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/host-XXXXXX"); chmod 755 "$d"; echo "$d"`)
	t.Cleanup(func() {
		sh(t, `for _ in {1..100}; do find "$1" -type d -delete && exit; sleep 0.1; done; exit 1`, cgroup)
	})
	cmd := exec.CommandContext(t.Context(), "nsenter", "--target", h.diskPID, "--mount", "unshare", "--mount",
		"bash", "-euc", bootScript, "bash", h.disk, cgroup, h.name, h.shared+":"+sharedFolder)
	var console strings.Builder
	cmd.Stdout, cmd.Stderr = &console, &console
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = shutdownTimeout
	if err := testenv.StartChild(cmd, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	var result error
	off := make(chan struct{})
	go func() {
		defer close(off)
		result = cmd.Wait()
	}()
	t.Cleanup(func() { <-off })
	h.off = off
	h.cgroup.Store(&cgroup)
	eventually(t, func() error {
		if !h.isOn() {
			t.Fatalf("%s has ended: %v\n%s", h.name, result, &console)
		}
		b, err := os.ReadFile(filepath.Join(cgroup, "payload/init.scope/cgroup.procs"))
		if pids := strings.Fields(string(b)); len(pids) == 1 {
			h.pid = pids[0]
			return nil
		}
		return errors.Join(fmt.Errorf("%s does not boot", h.name), err)
	})
}

func (h *host) isOn() bool {
	select {
	case <-h.off:
		return false
	default:
		return true
	}
}

// connect gives the host its interface. The MAC address follows the IP address, so that no neighbour has a stale one.
func (h *host) connect() {
	h.t.Helper()
	mac := fmt.Sprintf("02:00:00:00:00:%02x", netip.MustParseAddr(h.addr).As4()[3])
	if h.hub == nil {
		sh(h.t, `nsenter --target $1 --net ip link add eth0 address $2 type bridge`, h.pid, mac)
	} else {
		sh(h.t, `nsenter --target $1 --net ip link add host$2 up master eth0 type veth peer name eth0 address $3 netns $2`, h.hub.pid, h.pid, mac)
	}
	sh(h.t, `nsenter --target $1 --net sh -c "ip address add $2/24 dev eth0 && ip link set eth0 up"`, h.pid, h.addr)
}

// shutDown stops the host in an orderly way.
func (h *host) shutDown() {
	h.t.Helper()
	sh(h.t, `kill -RTMIN+4 $1`, h.pid)
	h.awaitOff()
}

// cutPower kills all processes at once. Unlike a real power cut, it loses no data that was written but not synced.
func (h *host) cutPower() {
	h.t.Helper()
	sh(h.t, `kill -KILL $1`, h.pid)
	h.awaitOff()
}

func (h *host) awaitOff() {
	h.t.Helper()
	select {
	case <-h.off:
	case <-time.After(stepTimeout):
		h.t.Fatalf("%s does not stop", h.name)
	}
}

// fillDisk leaves no free space, and returns what frees it again.
func (h *host) fillDisk() (free func()) {
	h.t.Helper()
	sh(h.t, `nsenter --target $1 --mount bash -euc '
		until mount -o remount,size=$(($(df -k --output=used $0 | tail -1) + 1024))k $0; do :; done
		! cat /dev/zero >$0/filler' $2`, h.diskPID, h.disk)
	return func() {
		sh(h.t, `nsenter --target $1 --mount sh -c "mount -o remount,size=50% $2 && rm $2/filler"`, h.diskPID, h.disk)
	}
}
