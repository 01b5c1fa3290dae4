package netns

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

// Arg follows the keeper's arguments, and makes the starling binary call Main with the arguments after it.
const Arg = "--network"

const (
	// detachArg makes the sidecar start itself again and exit. It cannot stay the launcher's child, because crun waits for all children.
	detachArg = "detach"

	hostFD, launcherFD, readyFD = 3, 4, 5 // the sidecar's inherited files

	// Intervals for polling the container's listeners. They grow with the time since the last change.
	minPoll, maxWaitingPoll, maxPoll = 5 * time.Millisecond, 100 * time.Millisecond, time.Second
	// flushTimeout bounds the delivery of what the container sent before it exited.
	flushTimeout = 2 * time.Second
	// reservedFiles are the descriptors that connections and listeners cannot use.
	reservedFiles = 24
	maxOpenFiles  = 1 << 20
)

type sidecarOrder struct {
	Config
	Launcher int `json:"launcher"`
}

// Main is the sidecar. It returns when the launcher has exited, or the network has failed.
func Main(args []string) error {
	var o sidecarOrder
	if len(args) == 0 || json.Unmarshal([]byte(args[0]), &o) != nil {
		return errors.New("start a container's network: invalid arguments")
	}
	host, ready := os.NewFile(hostFD, "host network"), os.NewFile(readyFD, "ready")
	if args[len(args)-1] == detachArg {
		return ownCommand(os.Args[:len(os.Args)-1], host, os.NewFile(launcherFD, "launcher"), ready).Start()
	}
	ignoreSignals()
	in := newInbound(host, o.Forward, max(1, (raiseFileLimit()-reservedFiles-len(o.Forward))/2))
	out, err := startOutbound(o.Tool, host)
	if err == nil {
		defer out.stop()
		err = configure()
	}
	if err == nil {
		err = killAtExit(o.Launcher)
	}
	if err != nil {
		_, err = ready.WriteString(err.Error()) // the launcher reports it
		return err
	}
	_, _ = ready.WriteString(readyMessage) // serve notices if the launcher has exited
	proc.TrimMemory()
	if err := serve(in, out); err != nil {
		return fmt.Errorf("the container's network has failed: %w", err)
	}
	for due := time.Now().Add(flushTimeout); (len(in.slots) > 0 || sending()) && time.Now().Before(due); {
		time.Sleep(minPoll)
	}
	return nil
}

func serve(in *inbound, out *outbound) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer in.close()
	exited := make(chan error, 1)
	go func() {
		exited <- fsutil.IgnoringEINTR(func() error {
			_, err := unix.Poll([]unix.PollFd{{Fd: launcherFD, Events: unix.POLLIN}}, -1)
			return err
		})
	}()
	for {
		pause, err := in.update(ctx)
		if err != nil {
			return err
		}
		select {
		case <-out.exited:
			return out.err
		case err := <-exited:
			return err
		case <-in.refused:
		case <-time.After(pause):
		}
	}
}

// ignoreSignals keeps the network up during a graceful stop, which can use any signal. slirp4netns inherits this.
func ignoreSignals() {
	const lastSignal = 64
	for s := unix.Signal(1); s <= lastSignal; s++ {
		if s != unix.SIGCHLD && s != unix.SIGURG { // Go needs these, and they are harmless
			signal.Ignore(s)
		}
	}
}

// raiseFileLimit lifts the app's limit on open files, because a connection needs two here. It returns the limit.
func raiseFileLimit() int {
	limit := unix.Rlimit{Cur: maxOpenFiles, Max: maxOpenFiles}
	if unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) != nil { // without CAP_SYS_RESOURCE
		_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // Go has raised it to the hard limit
		_ = unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) // or Go would lower it again for slirp4netns
	}
	return int(limit.Cur)
}

// killAtExit makes the kernel kill a process when this one exits, even by SIGKILL. It leaves both ends of a pipe open:
// when the first is closed, the owner of the other gets its I/O signal.
func killAtExit(pid int) error {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return err
	}
	for _, fd := range pipe {
		for _, set := range [][2]int{{unix.F_SETOWN, pid}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC}} {
			if _, err := unix.FcntlInt(uintptr(fd), set[0], set[1]); err != nil {
				return fmt.Errorf("tie the container to its network: %w", err)
			}
		}
	}
	return nil
}
