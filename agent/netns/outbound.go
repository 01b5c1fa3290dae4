package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/sockets"
)

var errNoTool = errors.New("container.port needs slirp4netns on this machine: install the package of that name")

// FindTool returns the path of slirp4netns.
func FindTool() (string, error) {
	path, err := exec.LookPath("slirp4netns")
	if err != nil {
		return "", errNoTool
	}
	return path, nil
}

// outbound is a running slirp4netns.
type outbound struct {
	process *os.Process
	exited  chan struct{}
	err     error // read after exited
}

func startOutbound(tool string, host *os.File) (*outbound, error) {
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("container.port needs the tun device on this machine (modprobe tun): %w", err)
	}
	defer tun.Close()
	own, err := os.Open(threadNetwork)
	if err != nil {
		return nil, err
	}
	defer own.Close()
	var pipe [2]int // the write end stays open until this process exits
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return nil, err
	}
	exit := os.NewFile(uintptr(pipe[0]), "exit")
	defer exit.Close()
	var output applog.Tail
	cmd := exec.Command(tool, "--configure", "--mtu=65520", "--cidr="+subnet, "--enable-sandbox", "--enable-seccomp",
		"--exit-fd=4", "--ready-fd=5", "--netns-type=path", "/proc/self/fd/3", "eth0")
	cmd.Stderr, cmd.ExtraFiles = &output, []*os.File{own, exit}
	if err := within(host, func() error { return startReady(cmd) }); err != nil {
		return nil, applog.WithOutput(fmt.Errorf("start slirp4netns: %w", err), &output)
	}
	o := &outbound{process: cmd.Process, exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // ProcessState describes every exit
		o.err = applog.WithOutput(fmt.Errorf("slirp4netns has exited: %s", cmd.ProcessState), &output)
		close(o.exited)
	}()
	return o, nil
}

func (o *outbound) stop() {
	_ = o.process.Kill() // it may have exited
	<-o.exited
}

// sending reports whether a socket that the container has closed still has unacknowledged data.
func sending() bool {
	closing, _ := sockets.Query(1<<unix.BPF_TCP_FIN_WAIT1|1<<unix.BPF_TCP_CLOSING|1<<unix.BPF_TCP_LAST_ACK, 0, 0) // none without sock_diag
	return len(closing) > 0
}
