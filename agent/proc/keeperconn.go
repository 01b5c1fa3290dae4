package proc

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/sockets"
)

const (
	KeeperPrefix       = "keeper-"              // starts the name of a keeper's socket in the app's directory; the tree ID follows
	keeperLinger       = 200 * time.Millisecond // for a keeper to exit after its last message
	keeperStartTimeout = time.Minute            // for its first message: a busy host loads programs slowly, and a crash is noticed at once
)

var errKeeperDied = errors.New("the release's keeper process died, and the release with it")

// startError says why a keeper could not start a release at all.
type startError string

func (e startError) Error() string { return string(e) }

// keeperLink is this agent's connection to the keeper of a process.
type keeperLink struct {
	conn  net.Conn
	tails chan applog.Excerpt // replies to Tail requests; capacity 1

	beforeBind func(sockets.Binding) []uint64 // see Command

	mu   sync.Mutex     // serializes Tail requests and guards left
	left bool           // this agent has detached; the next one reconnects
	tail applog.Excerpt // the release's final output; read after Process.Done is closed
}

// StartKept starts c under a new keeper. program is the command that runs a keeper.
func StartKept(program []string, c Command, order KeeperOrder) (*Process, error) {
	p, err := tryKept(program, c, order)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Argv[0], err)
	}
	return p, nil
}

func tryKept(program []string, c Command, order KeeperOrder) (*Process, error) {
	app := ValueOf(c.Env, EnvAppDir)
	order.Argv, order.Dir, order.Env, order.Ask, order.Grace = c.Argv, c.Dir, c.Env, int(c.Signal), c.Grace
	order.Ports, order.User, order.Limits = PortsOf(c.Env), c.User, c.Limits
	order.Secrets, order.MainOnly, order.Launcher = c.Secrets, c.MainOnly, c.Launcher
	if order.Tree = c.TreeID; order.Tree == 0 {
		order.Tree = NewTree(app)
	}
	order.Socket = keeperSocket(app, order.Tree)
	var ln *net.UnixListener
	err := AtShortPath(order.Socket, func(path string) (err error) {
		ln, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, err
	}
	ln.SetUnlinkOnClose(false)
	err = spawnKeeper(program, ln, order)
	if err = errors.Join(err, ln.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(order.Socket))
	}
	p, _, err := findKeeper(order.Socket, c.BeforeBind, c.Log)
	return p, err
}

// spawnKeeper starts a detached keeper process. Its socket is its only link to this process.
func spawnKeeper(program []string, ln *net.UnixListener, order KeeperOrder) error {
	socket, err := ln.File()
	if err != nil {
		return err
	}
	defer socket.Close()
	said, err := os.OpenFile(order.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	defer said.Close()
	cmd := exec.Command(program[0], append(slices.Clone(program[1:]), filepath.Base(filepath.Dir(order.Socket)))...) // the app's name is only for process listings
	cmd.Args[0] = "starling"
	cmd.Dir, cmd.Stderr, cmd.ExtraFiles = "/", said, []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// The keeper needs none of the agent's variables. EnvAppDir lets an agent that predates keepers stop it with its release.
	cmd.Env = append([]string{EnvAppDir + "=" + filepath.Dir(order.Socket)}, order.With...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	of := Tree{App: filepath.Dir(order.Socket), TreeID: order.Tree}
	of.mark(cmd.Process.Pid)
	if order.Scope != nil { // the keeper starts nothing until it has read its order
		order.InScope = order.Scope(Scope{
			App: filepath.Base(of.App), ID: strconv.Itoa(cmd.Process.Pid), Pid: cmd.Process.Pid, Limits: order.Limits, Grace: order.Grace,
		})
	}
	go func() { // errors show on the keeper's socket; this goroutine lasts as long as the keeper
		_, _ = json.NewEncoder(in).Encode(order), in.Close()
		_ = cmd.Wait()
	}()
	return nil
}

// AtShortPath calls do with an alias of path that fits the kernel's length limit for Unix socket addresses.
func AtShortPath(path string, do func(string) error) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
}

// findKeeper connects to a keeper, and returns its process and its description of that process.
func findKeeper(socket string, beforeBind func(sockets.Binding) []uint64, log *slog.Logger) (*Process, *keptRun, error) {
	var conn net.Conn
	err := AtShortPath(socket, func(path string) (err error) {
		conn, err = net.DialTimeout("unix", path, messageTimeout)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	r := readLines(conn)
	var w keeperMessage
	err = errors.Join(conn.SetReadDeadline(time.Now().Add(keeperStartTimeout)), r.next(&w), conn.SetReadDeadline(time.Time{}))
	if err == nil && w.Runs == nil {
		err = errors.New("the keeper did not report what it is running")
	}
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	p := &Process{
		Pid: w.Runs.Pid, Tree: Tree{App: filepath.Dir(socket), TreeID: w.Runs.Tree, alone: w.Runs.Alone},
		Exited: make(chan struct{}), Done: make(chan struct{}), Keeper: &keeperLink{conn: conn, tails: make(chan applog.Excerpt, 1), beforeBind: beforeBind},
	}
	go p.follow(r, log)
	return p, w.Runs, nil
}

// follow handles the keeper's messages until the process ends or this agent detaches.
func (p *Process) follow(r lineReader, log *slog.Logger) {
	l := p.Keeper
	defer l.conn.Close()
	out := false
	exited := func() {
		if !out {
			out = true
			close(p.Exited)
		}
	}
	for {
		var w keeperMessage
		if err := r.next(&w); err != nil {
			if l.hasLeft() {
				return
			}
			log.Error("a keeper has died", "error", err)
			p.Err = errKeeperDied
			exited()
			p.left, p.Stuck = p.Tree.End(unix.SIGKILL, 0)
			close(p.Done)
			return
		}
		switch {
		case w.Tail != nil:
			select {
			case l.tails <- applog.Excerpt{Text: *w.Tail, ErrorFirst: w.ErrorFirst}:
			default: // the previous reply is still unread
			}
		case w.Binding != nil:
			l.answerBind(*w.Binding)
		case w.Exited:
			exited()
		case w.Ended != nil:
			l.tail, p.left = applog.Excerpt{Text: w.Ended.Tail, ErrorFirst: w.Ended.ErrorFirst}, w.Ended.Left
			if w.Ended.Error != "" {
				p.Err = errors.New(w.Ended.Error)
			}
			if w.Ended.OutOfMemory {
				p.Err = MemoryError{Err: p.Err}
			}
			if w.Ended.Unrun {
				p.Err = startError(w.Ended.Error)
			}
			if w.Ended.Stuck != "" {
				p.Stuck = errors.New(w.Ended.Stuck)
			}
			exited()
			_ = l.conn.SetReadDeadline(time.Now().Add(keeperLinger))
			_ = r.next(&w) // wait for the keeper to exit, so that it is not taken for a leftover process of the app
			close(p.Done)
			return
		}
	}
}

// endKept asks the keeper to stop its process, and kills the tree if the keeper does not.
func (p *Process) endKept(ask unix.Signal, grace time.Duration) {
	l := p.Keeper
	if writeLine(l.conn, keeperRequest{Stop: true, Ask: int(ask), Grace: grace}) == nil {
		late := time.NewTimer(grace + killTimeout + messageTimeout)
		defer late.Stop()
		select {
		case <-p.Done:
			return
		case <-late.C:
		}
	}
	_ = l.conn.Close() // follow then treats the keeper as dead
	<-p.Done
}

// Dismiss ends a backup keeper, which has no process.
func (p *Process) Dismiss() { p.endKept(unix.SIGKILL, 0) }

// LeaveKept detaches from the keeper and leaves the process running.
func (p *Process) LeaveKept() {
	l := p.Keeper
	l.mu.Lock()
	l.left = true
	l.mu.Unlock()
	if c, ok := l.conn.(*net.UnixConn); ok { // Close alone tells the keeper nothing while a forked child has the descriptor
		_, _ = c.CloseWrite(), c.CloseRead()
	}
	_ = l.conn.Close()
}

func (l *keeperLink) hasLeft() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.left
}

// Excerpt returns what explains a failure in the output of a process that runs under a keeper.
func (p *Process) Excerpt() applog.Excerpt {
	l := p.Keeper
	select {
	case <-p.Done:
		return l.tail
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.tails: // discard the reply to a request that timed out
	default:
	}
	if writeLine(l.conn, keeperRequest{Tail: true}) != nil {
		return applog.Excerpt{}
	}
	late := time.NewTimer(messageTimeout)
	defer late.Stop()
	select {
	case x := <-l.tails:
		return x
	case <-p.Done:
		return l.tail
	case <-late.C:
		return applog.Excerpt{}
	}
}

func keeperSocket(app string, tree uint64) string {
	return filepath.Join(app, KeeperPrefix+strconv.FormatUint(tree, 16))
}

// keepersOf lists the sockets of an app's keepers.
func keepersOf(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var out []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), KeeperPrefix) {
			out = append(out, filepath.Join(dir, e.Name()))
		}
	}
	return out, err
}

// Kept is a process that a keeper of an earlier agent holds.
type Kept struct {
	*Process
	Release KeptRelease
	Private map[string]int // see KeeperOrder
	Ports   []uint16       // likewise
}

// FindKept connects to the keepers of an app, except those of the trees in spare.
// The caller must stop or leave each of them, also after an error.
func FindKept(dir string, spare []uint64, log *slog.Logger) ([]Kept, error) {
	paths, err := keepersOf(dir)
	if err != nil {
		return nil, fmt.Errorf("find running releases: %w", err)
	}
	var found []Kept
	for _, socket := range paths {
		if slices.ContainsFunc(spare, func(tree uint64) bool { return socket == keeperSocket(dir, tree) }) {
			continue
		}
		p, run, err := findKeeper(socket, nil, log)
		switch {
		case errors.Is(err, unix.ECONNREFUSED): // it has died
			if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
				log.Warn("cannot remove the socket of a keeper that has ended", "error", err) // a stop must work on a read-only disk
			}
		case err != nil:
			log.Warn("a keeper is not responding", "socket", socket, "error", err)
		case run.Backup:
			p.Dismiss()
		default:
			found = append(found, Kept{p, run.Release, run.Private, run.ports()})
			if run.Restarts > 0 {
				log.Warn("the release exited while the agent was down and was restarted", "restarts", run.Restarts)
			}
		}
	}
	return found, nil
}

// PortsOf lists the ports at which a release is told to listen.
func PortsOf(env []string) []uint16 {
	var out []uint16
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		if name != "PORT" && !strings.HasPrefix(name, "PORT_") {
			continue
		}
		if port, err := strconv.ParseUint(value, 10, 16); err == nil && port != 0 {
			out = append(out, uint16(port))
		}
	}
	return out
}
