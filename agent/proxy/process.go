package proxy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// Arg is the first argument after the keeper's command that makes the process a proxy.
const Arg = "--proxy"

const (
	assetsVariable = "STARLING_PROXY_ASSETS" // holds Launch.Assets; an earlier agent sets none

	publicFD, controlFD = 3, 4
	nobody              = 65534 // the user and group of a proxy that root starts

	// gcBallastBytes makes the small heap collect less often under load. It is never written, so it is not resident.
	gcBallastBytes = 16 << 20
	trimInterval   = 5 * time.Second
)

// Launch describes a proxy process.
type Launch struct {
	Program []string // calls Main if Arg follows
	Env     []string
	App     string         // shown in the process list
	Address string         // public, as host:port
	Assets  string         // directory of an assets.Store; empty: none
	Log     string         // file for its standard error
	Scope   proc.ScopeFunc // nil: it stays in this process's cgroup
}

// Start starts a proxy, which holds connections until it has routes, and returns its process ID.
// It opens the public port, unless it is given the socket of another proxy.
func (c Client) Start(l Launch, public *os.File) (pid int, err error) {
	if public == nil {
		ln, err := listenTCP(l.Address)
		if err != nil {
			return 0, err
		}
		public, err = ln.File()
		if err = errors.Join(err, ln.Close()); err != nil {
			return 0, err
		}
		defer public.Close() // the proxy has its own
	}
	if err := os.Remove(string(c)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	var control *net.UnixListener
	err = proc.AtShortPath(string(c), func(path string) (err error) {
		control, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		return err
	})
	if err != nil {
		return 0, err
	}
	control.SetUnlinkOnClose(false)
	defer control.Close()
	if err := os.Chmod(string(c), 0o600); err != nil {
		return 0, err
	}
	controlFile, errControl := control.File()
	log, errLog := os.OpenFile(l.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	defer func() { _, _ = controlFile.Close(), log.Close() }() // the proxy has its own
	if err := errors.Join(errControl, errLog); err != nil {
		return 0, err
	}
	cmd := exec.Command(l.Program[0], append(slices.Clone(l.Program[1:]), Arg, l.App, l.Address)...)
	cmd.Args[0] = "starling"
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.ExtraFiles = "/", append(slices.Clone(l.Env), assetsVariable+"="+l.Assets), log, []*os.File{public, controlFile}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	if l.Scope != nil {
		l.Scope(proc.Scope{App: l.App, ID: "proxy-" + strconv.Itoa(cmd.Process.Pid), Pid: cmd.Process.Pid})
	}
	go func() { _ = cmd.Wait() }() // only reaps it: Watch tells when it ends
	return cmd.Process.Pid, nil
}

// Main runs a proxy process. args follow Arg.
func Main(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errors.New("a proxy needs its app and its address")
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("part", "proxy")
	public, errPublic := inherited(publicFD)
	control, errControl := inherited(controlFD)
	if err := errors.Join(errPublic, errControl); err != nil {
		return fmt.Errorf("open the proxy's sockets: %w", err)
	}
	s := newServer(args[1], public, log) // as root it can identify its executable, whoever owns that
	if dir := os.Getenv(assetsVariable); dir != "" {
		var err error
		if s.assets, err = assets.OpenReader(dir); err != nil {
			log.Warn("only the running release answers for its assets", "error", err)
		}
	}
	if os.Geteuid() == 0 {
		if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody)); err != nil {
			log.Warn("the proxy could not drop root privileges", "error", err) // as in a user namespace with a single user
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	threads.start()
	go trimWhenIdle(ctx)
	s.run(ctx, control)
	return nil
}

func inherited(fd uintptr) (net.Listener, error) {
	f := os.NewFile(fd, "listener")
	ln, err := net.FileListener(f)
	return ln, errors.Join(err, f.Close())
}

// trimWhenIdle returns memory to the system whenever a busy period has ended.
func trimWhenIdle(ctx context.Context) {
	ballast := make([]byte, gcBallastBytes)
	defer runtime.KeepAlive(ballast)
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	read := func() uint64 { metrics.Read(allocated); return allocated[0].Value.Uint64() }
	const idleBytes = 256 << 10 // allocated per interval
	for before, trimmedAt := read(), uint64(0); retry.Sleep(ctx, trimInterval) == nil; before = read() {
		if now := read(); now-before < idleBytes && now-trimmedAt > idleBytes {
			runtime.GC() // pooled buffers survive one collection
			proc.TrimMemory()
			trimmedAt = read()
		}
	}
}
