package netns

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The addresses are the same in every container. They are at the end of Docker's default range, which networks avoid.
// slirp4netns derives the last three from the subnet.
const (
	subnet           = "172.17.255.0/24"
	ClientAddress    = "172.17.255.1" // the source of inbound connections
	HostAddress      = "172.17.255.2" // reaches the host's 127.0.0.1
	ResolverAddress  = "172.17.255.3" // reaches the host's first IPv4 name server
	ContainerAddress = "172.17.255.100"
)

const (
	startTimeout  = time.Minute
	threadNetwork = "/proc/thread-self/ns/net"
)

// Config describes a private network.
type Config struct {
	Tool    string      `json:"tool"`              // from FindTool
	Forward map[int]int `json:"forward,omitempty"` // ports of the container, by port on the host's loopback
}

// Enter moves the calling thread, which must be locked, into a new network that works until this process exits.
// With args, followed by Arg, this program must call Main.
func Enter(c Config, args []string) error {
	if c.Tool == "" {
		return errNoTool
	}
	host, err := os.Open(threadNetwork)
	if err != nil {
		return err
	}
	defer host.Close()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("create a network namespace: %w", err)
	}
	text, err := json.Marshal(sidecarOrder{Config: c, Launcher: os.Getpid()})
	if err != nil {
		return err
	}
	fd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return fmt.Errorf("container.port needs Linux 5.3 or later: pidfd_open: %w", err)
	}
	launcher := os.NewFile(uintptr(fd), "launcher")
	defer launcher.Close()
	cmd := ownCommand(slices.Concat(os.Args[:1], args, []string{Arg, string(text), detachArg}), host, launcher)
	if err := startReady(cmd); err != nil {
		return err
	}
	return cmd.Wait()
}

// ownCommand runs this program again, in its own process group.
func ownCommand(argv []string, files ...*os.File) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: argv, Env: []string{}, Stderr: os.Stderr, ExtraFiles: files, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
}

// readyMessage is what slirp4netns writes when it is ready. The sidecar writes the same, or else its error.
const readyMessage = "1"

// startReady starts cmd with a pipe as its last file, and waits for readyMessage.
func startReady(cmd *exec.Cmd) error {
	const maxMessageBytes = 4096
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd.ExtraFiles = append(cmd.ExtraFiles, w)
	if err := errors.Join(r.SetReadDeadline(time.Now().Add(startTimeout)), cmd.Start(), w.Close()); err != nil {
		return err
	}
	message := make([]byte, maxMessageBytes)
	n, err := r.Read(message)
	if string(message[:n]) == readyMessage {
		return nil
	}
	_ = cmd.Process.Kill() // it has usually exited
	switch exit := cmd.Wait(); {
	case n > 0:
		return errors.New(string(message[:n]))
	case errors.Is(err, io.EOF) && exit != nil:
		return exit
	}
	return fmt.Errorf("wait for the network: %w", err)
}

// within calls f on a thread that is in another network namespace.
func within(namespace *os.File, f func() error) error {
	runtime.LockOSThread()
	own, err := os.Open(threadNetwork)
	if err == nil {
		defer own.Close()
		err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
	}
	if err == nil {
		err = f()
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			return err // the thread stays locked, so no other goroutine runs on it
		}
	}
	runtime.UnlockOSThread()
	return err
}

// configure completes the namespace after slirp4netns has set up its interfaces.
func configure() error {
	for name, value := range map[string]string{
		"ip_unprivileged_port_start": "0",
		"ping_group_range":           "0 2147483647",
		"tcp_tw_reuse":               "1", // inbound connections have one source address, and would exhaust its ports
	} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0); err != nil {
			return err
		}
	}
	if err := addLocalRoute(netip.MustParseAddr(ClientAddress)); err != nil {
		return fmt.Errorf("add a route for %s: %w", ClientAddress, err)
	}
	return nil
}

// addLocalRoute lets sockets bind to an address that no interface has, so that programs do not take it for their own.
func addLocalRoute(ip netip.Addr) error {
	const loopbackIndex = 1
	request := struct {
		Header      unix.NlMsghdr
		Route       unix.RtMsg
		AddressAttr unix.RtAttr
		Address     [4]byte
		DeviceAttr  unix.RtAttr
		Device      uint32
	}{
		unix.NlMsghdr{Type: unix.RTM_NEWROUTE, Flags: unix.NLM_F_REQUEST | unix.NLM_F_CREATE | unix.NLM_F_ACK},
		unix.RtMsg{Family: unix.AF_INET, Dst_len: 32, Table: unix.RT_TABLE_LOCAL, Protocol: unix.RTPROT_STATIC, Scope: unix.RT_SCOPE_HOST, Type: unix.RTN_LOCAL},
		unix.RtAttr{Len: 8, Type: unix.RTA_DST}, ip.As4(),
		unix.RtAttr{Len: 8, Type: unix.RTA_OIF}, loopbackIndex,
	}
	request.Header.Len = uint32(binary.Size(request))
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	kernel := os.NewFile(uintptr(fd), "netlink")
	defer kernel.Close()
	if err := binary.Write(kernel, binary.NativeEndian, request); err != nil {
		return err
	}
	var response struct {
		Header unix.NlMsghdr
		Error  int32
	}
	if err := binary.Read(kernel, binary.NativeEndian, &response); err != nil || response.Error == 0 {
		return err
	}
	return unix.Errno(-response.Error)
}
