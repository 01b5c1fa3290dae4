package agent

import (
	"bytes"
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

	"github.com/starlingdeploy/starling"
)

const (
	keeperPrefix = "keeper-"              // of a keeper's socket in the app's directory; its tree follows
	keeperLinger = 200 * time.Millisecond // in which it ends after its last word
	keeperAwake  = time.Minute            // for its first one: a busy computer takes long to load a program; one that dies is noticed at once
)

var errKeeperDied = errors.New("the process that kept the release has died, and the release with it")

// unrunError says why a keeper could not start a release at all.
type unrunError string

func (e unrunError) Error() string { return string(e) }

// keeperLink is this agent's connection to the keeper of a process.
type keeperLink struct {
	conn  net.Conn
	tails chan string // answers; room for one

	beside bool // see keptRun

	mu   sync.Mutex // of one question at a time, and of left
	left bool       // this agent ends; the next one finds the keeper
	tail string     // what the release had printed last when it ended; read after the process's done
}

// startKept starts c for a release in a new keeper, which program is.
func startKept(program []string, c command, order keeperOrder) (*process, error) {
	p, err := tryKept(program, c, order)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.argv[0], err)
	}
	return p, nil
}

func tryKept(program []string, c command, order keeperOrder) (*process, error) {
	app := valueOf(c.env, envAppDir)
	order.Argv, order.Dir, order.Env, order.Ask, order.Grace = c.argv, c.dir, c.env, int(c.ask), c.grace
	order.Ports, order.User, order.Limits = portsOf(c.env), c.user, c.limits
	order.Secrets = c.secrets
	if order.Tree = c.tree; order.Tree == 0 {
		order.Tree = newTree(app)
	}
	order.Socket = keeperSocket(app, order.Tree)
	var ln *net.UnixListener
	err := atShortPath(order.Socket, func(path string) (err error) {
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
	p, _, err := findKeeper(order.Socket, c.log)
	return p, err
}

// spawnKeeper starts the process of a keeper. Nothing but its socket ties it to this one.
func spawnKeeper(program []string, ln *net.UnixListener, order keeperOrder) error {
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
	in, err := json.Marshal(order)
	if err != nil {
		return err
	}
	cmd := exec.Command(program[0], append(slices.Clone(program[1:]), filepath.Base(filepath.Dir(order.Socket)))...) // the app's name is for people who look
	cmd.Args[0] = "starling"
	cmd.Dir, cmd.Stdin, cmd.Stderr, cmd.ExtraFiles = "/", bytes.NewReader(in), said, []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// It needs none of the agent's variables. By this one an agent of a version that knows no keepers ends it with its release.
	cmd.Env = append([]string{envAppDir + "=" + filepath.Dir(order.Socket)}, order.With...)
	if err := cmd.Start(); err != nil {
		return err
	}
	of := kin{app: filepath.Dir(order.Socket), tree: order.Tree}
	of.mark(cmd.Process.Pid)
	go func() { _ = cmd.Wait() }() // reaps it: what has become of it, its socket tells. Both may outlive all else here
	return nil
}

// atShortPath calls do with a path to a socket that is short enough for the kernel, however long it is.
func atShortPath(path string, do func(string) error) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
}

// findKeeper connects to a keeper and returns the process that it holds, and what it says of it.
func findKeeper(socket string, log *slog.Logger) (*process, *keptRun, error) {
	var conn net.Conn
	err := atShortPath(socket, func(path string) (err error) {
		conn, err = net.DialTimeout("unix", path, wordWithin)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	r := readLines(conn)
	var w keeperWord
	err = errors.Join(conn.SetReadDeadline(time.Now().Add(keeperAwake)), r.next(&w), conn.SetReadDeadline(time.Time{}))
	if err == nil && w.Runs == nil {
		err = errors.New("the keeper does not say what it runs")
	}
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	p := &process{
		pid: w.Runs.Pid, kin: kin{app: filepath.Dir(socket), tree: w.Runs.Tree, alone: w.Runs.Alone},
		exited: make(chan struct{}), done: make(chan struct{}), keeper: &keeperLink{conn: conn, tails: make(chan string, 1), beside: w.Runs.Beside},
	}
	go p.follow(r, log)
	return p, w.Runs, nil
}

// follow hears how a kept process does. It ends with the process, or when this agent leaves it.
func (p *process) follow(r lineReader, log *slog.Logger) {
	l := p.keeper
	defer l.conn.Close()
	out := false
	exited := func() {
		if !out {
			out = true
			close(p.exited)
		}
	}
	for {
		var w keeperWord
		if err := r.next(&w); err != nil {
			if l.hasLeft() {
				return
			}
			log.Error("a keeper has died", "error", err)
			p.err = errKeeperDied
			exited()
			p.left, p.stuck = p.kin.end(unix.SIGKILL, 0)
			close(p.done)
			return
		}
		switch {
		case w.Tail != nil:
			select {
			case l.tails <- *w.Tail:
			default: // nobody has waited for the one before
			}
		case w.Exited:
			exited()
		case w.Ended != nil:
			l.tail, p.left = w.Ended.Tail, w.Ended.Left
			if w.Ended.Error != "" {
				p.err = errors.New(w.Ended.Error)
			}
			if w.Ended.Unrun {
				p.err = unrunError(w.Ended.Error)
			}
			if w.Ended.Stuck != "" {
				p.stuck = errors.New(w.Ended.Stuck)
			}
			exited()
			_ = l.conn.SetReadDeadline(time.Now().Add(keeperLinger))
			_ = r.next(&w) // the keeper closes the connection by its end; it is none of what the app has left behind
			close(p.done)
			return
		}
	}
}

// endKept has the keeper end its process, and sees to it if the keeper does not.
func (p *process) endKept(ask unix.Signal, grace time.Duration) {
	l := p.keeper
	if sayLine(l.conn, keeperAsk{Stop: true, Ask: int(ask), Grace: grace}) == nil {
		late := time.NewTimer(grace + killWithin + wordWithin)
		defer late.Stop()
		select {
		case <-p.done:
			return
		case <-late.C:
		}
	}
	_ = l.conn.Close() // follow takes it for dead
	<-p.done
}

// leaveKept lets the process go on without this agent.
func (p *process) leaveKept() {
	l := p.keeper
	l.mu.Lock()
	l.left = true
	l.mu.Unlock()
	_ = l.conn.Close() // the keeper sees that
}

func (l *keeperLink) hasLeft() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.left
}

// lastLines returns what a kept process has printed last.
func (p *process) lastLines() string {
	l := p.keeper
	select {
	case <-p.done:
		return l.tail
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.tails: // of a question that nobody waited for
	default:
	}
	if sayLine(l.conn, keeperAsk{Tail: true}) != nil {
		return ""
	}
	late := time.NewTimer(wordWithin)
	defer late.Stop()
	select {
	case text := <-l.tails:
		return text
	case <-p.done:
		return l.tail
	case <-late.C:
		return ""
	}
}

func keeperSocket(app string, tree uint64) string {
	return filepath.Join(app, keeperPrefix+strconv.FormatUint(tree, 16))
}

// keepersOf lists the sockets of an app's keepers.
func keepersOf(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var out []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), keeperPrefix) {
			out = append(out, filepath.Join(dir, e.Name()))
		}
	}
	return out, err
}

// adoptKept finds the keepers of a release's parts among those that an earlier agent has left, and has all others but those of
// the trees spare end what they run.
func adoptKept(dir string, wanted []keptRelease, spare []uint64, how *starling.DeploySpec, log *slog.Logger) (map[string]*process, error) {
	sockets, err := keepersOf(dir)
	if err != nil {
		return nil, fmt.Errorf("look for what still runs: %w", err)
	}
	found := map[string]*process{}
	for _, socket := range sockets {
		if slices.ContainsFunc(spare, func(tree uint64) bool { return socket == keeperSocket(dir, tree) }) {
			continue
		}
		p, run, err := findKeeper(socket, log)
		switch {
		case errors.Is(err, unix.ECONNREFUSED): // it has died
			if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return found, fmt.Errorf("look for what still runs: %w", err)
			}
		case err != nil:
			log.Warn("a keeper does not answer", "socket", socket, "error", err)
		case slices.Contains(wanted, run.Release) && found[run.Release.Part] == nil:
			found[run.Release.Part] = p
			if run.Restarts > 0 {
				log.Warn("the release has ended by itself while there was no agent, and was started again", "restarts", run.Restarts)
			}
		default:
			if err := p.stop(stopOf(how)); err != nil {
				log.Error("a release does not end", "error", err)
			}
		}
	}
	return found, nil
}

// EndApps ends all that keepers and releases of the agent of a data directory have running, which nobody may
// use meanwhile. A machine that is given up wants that; an agent that ends leaves apps alone.
func EndApps(dataDir string, log *slog.Logger) error {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return fmt.Errorf("end apps: %w", err)
	}
	entries, err := os.ReadDir(filepath.Join(dir, appsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end apps: %w", err)
	}
	all := make([]error, len(entries))
	var ending sync.WaitGroup
	for i, e := range entries {
		ending.Go(func() {
			app := appDir(filepath.Join(dir, appsDir, e.Name()))
			how := &starling.DeploySpec{}
			if rec, err := loadRecord(app); err == nil && rec.Running != nil {
				how = &rec.Running.Deploy
			}
			o := &operator{dir: app, log: log}
			all[i] = o.clearAll(how)
		})
	}
	ending.Wait()
	return errors.Join(append(all, os.RemoveAll(vaultOf(dir)))...)
}

// portsOf lists the ports at which a release is told to listen.
func portsOf(env []string) []uint16 {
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
