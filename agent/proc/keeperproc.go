package proc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
)

// Parameters of a keeper process.
const (
	keeperFD            = 3                // its socket
	keeperReportTimeout = 24 * time.Hour   // how long it waits to report the exit of a release that will not be restarted
	keeperHeapBytes     = 24 << 20         // soft limit; it includes the runtime's own memory, so a lower one keeps the collector running
	keeperTrimAfter     = time.Second      // idle time before it releases memory
	keeperTrimEvery     = 10 * time.Second // from then on: each garbage collection brings pages of the program back
	maxKeeperEvents     = 16               // capacity of the loop's queue
)

// releaseKeeper runs one release across restarts of the agent. It owns the first process, its output and its log. If the
// release exits while an agent is connected, the keeper reports that and exits too. Otherwise it restarts the release
// according to the restart policy. Only the loop accesses the fields.
//
// Like a containerd shim, it decides as little as possible so that it rarely has to change: it lives as long as its
// release, and may have to serve agents of later versions.
type releaseKeeper struct {
	order KeeperOrder
	cmd   Command
	log   *slog.Logger
	last  *applog.Tail
	turns Restarts
	todo  chan func()

	p       *Process    // the running process, or nil
	began   time.Time   // when p started
	ending  *keptEnding // how the last process exited; nil while one runs
	agent   net.Conn    // nil: no agent is connected
	ordered bool        // a stop was requested, so the release is not restarted
	over    bool

	backupAt time.Time // zero unless it is a backup keeper that has not taken over; see KeeperOrder.Backup

	agents int          // number of agent connections so far
	bind   *pendingBind // nil: none
}

// KeepRelease is the main function of a keeper process. It reads a KeeperOrder from in, and serves agents on the
// inherited socket. It returns when the release has exited and this keeper will not restart it. args are the process's
// arguments after the keeper subcommand.
func KeepRelease(ctx context.Context, args []string, in io.Reader) error {
	if len(args) > 0 && args[0] == enterArg {
		return enterRelease(args[1:])
	}
	var order KeeperOrder
	if err := json.NewDecoder(io.LimitReader(in, maxOrderBytes)).Decode(&order); err != nil {
		return fmt.Errorf("read the keeper's instructions: %w", err)
	}
	f := os.NewFile(keeperFD, "socket")
	ln, err := net.FileListener(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("open the keeper's socket: %w", err)
	}
	debug.SetMemoryLimit(keeperHeapBytes)
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("part", "keeper", "generation", order.Release.Generation.String())
	if order.Release.Part != "" {
		log = log.With("process", order.Release.Part)
	}
	k := &releaseKeeper{order: order, log: log, last: &applog.Tail{}, turns: Restarts{Policy: order.Restart}, todo: make(chan func(), maxKeeperEvents)}
	k.cmd = Command{
		Argv: order.Argv, Dir: order.Dir, Env: order.Env, TreeID: order.Tree, Log: log, Signal: unix.Signal(order.Ask), Grace: order.Grace,
		MainOnly: order.MainOnly, User: order.User, Limits: order.Limits, InScope: order.InScope, Secrets: order.Secrets, Launcher: order.Launcher,
		Out: io.MultiWriter(applog.Labelled(order.Release.Part, applog.NewFile(order.Log, order.LogMax, order.Logs, log)), k.last),
	}
	guard := &bindGuard{ports: order.Ports, app: filepath.Dir(order.Socket), tree: order.Tree, ours: order.Ours, announce: k.announceBind, log: log}
	k.cmd.Entrance = &Entrance{Keeper: []string{"/proc/self/exe", os.Args[1]}, Call: HearsNothing}
	switch {
	case order.ListenFDs:
		k.cmd.Entrance.taken, k.cmd.Entrance.address = guard.taken, order.ListenAddress
	case order.SharePorts:
		k.cmd.Entrance.Call, k.cmd.Entrance.observe = unix.SYS_BIND, guard.share
		if order.Launcher != nil {
			k.cmd.Entrance.handle = guard.bindPrivileged
		}
	case os.Geteuid() != 0:
		k.cmd.Entrance = nil
	}
	go k.accept(ln)
	k.run(ctx)
	return nil
}

// accept accepts connections from agents. Like the keeper's other blocking goroutines, it ends only with the process.
func (k *releaseKeeper) accept(ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			k.log.Error("this keeper is no longer reachable by any agent", "error", err)
			return
		}
		k.todo <- func() { k.serveAgent(c) }
	}
}

func (k *releaseKeeper) run(ctx context.Context) {
	if k.order.Backup > 0 {
		k.backupAt, k.ending = time.Now().Add(k.order.Backup), &keptEnding{Error: "it exited just before the agent stopped"}
	} else {
		k.start()
	}
	idle := time.NewTimer(keeperTrimAfter)
	defer idle.Stop()
	var trimmed [][2]uintptr // nil: not trimmed since the last event
	for !k.over {
		select {
		case do := <-k.todo:
			do()
			trimmed = nil
			idle.Reset(keeperTrimAfter)
		case <-ctx.Done(): // the machine goes down
			ctx = context.Background()
			k.stop(k.cmd.Signal, k.cmd.Grace)
		case <-idle.C:
			if trimmed == nil {
				trimmed = TrimMemory()
			} else {
				dropPages(trimmed)
			}
			idle.Reset(keeperTrimEvery)
		}
	}
}

func (k *releaseKeeper) start() {
	p, err := Start(k.cmd)
	if err != nil {
		k.ended(&keptEnding{Error: err.Error(), Unrun: true})
		return
	}
	k.p, k.began, k.ending = p, time.Now(), nil
	go func() {
		<-p.Exited
		k.todo <- func() { k.send(keeperMessage{Exited: true}) }
		<-p.Done
		k.todo <- func() { k.ended(endingOf(p)) }
	}()
}

// endingOf describes how a process has exited.
func endingOf(p *Process) *keptEnding {
	e := &keptEnding{Left: p.left}
	if p.Err != nil {
		e.Error, e.OutOfMemory = p.Err.Error(), RanOutOfMemory(p.Err)
	}
	if p.Stuck != nil {
		e.Stuck = p.Stuck.Error()
	}
	return e
}

// ended handles the release's exit: it reports it, or applies the restart policy.
func (k *releaseKeeper) ended(e *keptEnding) {
	if k.over {
		return
	}
	x := k.last.Excerpt()
	e.Tail, e.ErrorFirst = x.Text, x.ErrorFirst
	p := k.p
	k.p, k.ending = nil, e
	if k.agent != nil || k.ordered {
		k.finish()
		return
	}
	if k.order.Worker && p != nil && k.turns.Finished(p, time.Since(k.began)) {
		k.start()
		return
	}
	pause, again := k.turns.Next(time.Since(k.began))
	if !again {
		k.log.Error("the release exited too often and will not be restarted", "error", e.Error)
		time.AfterFunc(keeperReportTimeout, func() { k.todo <- k.finish })
		return
	}
	k.log.Warn("the release exited while the agent is down; it will be restarted", "error", e.Error, "in", pause)
	time.AfterFunc(pause, func() { k.todo <- k.start })
}

// finish reports the release's exit to the agent, and ends the keeper.
func (k *releaseKeeper) finish() {
	if err := os.Remove(k.order.Socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		k.log.Warn("cannot remove the keeper's socket", "error", err)
	}
	k.send(keeperMessage{Ended: k.ending})
	k.over = true
}

// serveAgent serves a new agent connection. Only one agent runs at a time, so it closes the previous connection.
func (k *releaseKeeper) serveAgent(c net.Conn) {
	k.disconnect()
	k.agent = c
	run := &keptRun{Release: k.order.Release, Tree: k.order.Tree, Restarts: k.turns.Made, Private: k.order.Private, Ports: k.order.Ports, Backup: !k.backupAt.IsZero()}
	if k.p != nil {
		run.Pid, run.Tree, run.Alone = k.p.Pid, k.p.Tree.TreeID, k.p.Tree.alone
	}
	k.send(keeperMessage{Runs: run})
	if k.ending != nil && (k.backupAt.IsZero() || k.agents > 0) {
		k.finish()
		return
	}
	k.agents++
	k.sendBind()
	go func() {
		defer func() {
			k.todo <- func() {
				if k.agent == c {
					k.disconnect()
					k.takeOver()
				}
			}
		}()
		for r := readLines(c); ; {
			var ask keeperRequest
			if r.next(&ask) != nil {
				return
			}
			k.todo <- func() { k.handleRequest(ask) }
		}
	}()
}

// takeOver makes a backup keeper restart the program, because its agent has gone.
func (k *releaseKeeper) takeOver() {
	if at := k.backupAt; !at.IsZero() {
		k.backupAt, k.began = time.Time{}, time.Now()
		k.log.Warn("the agent stopped before it could restart the release; the keeper restarts it")
		time.AfterFunc(time.Until(at), func() { k.todo <- k.start })
	}
}

// disconnect closes the connection to the agent.
func (k *releaseKeeper) disconnect() {
	if k.agent != nil {
		_ = k.agent.Close() // no write is pending
		k.agent = nil
	}
}

// send sends a message to the agent, if one is connected. It disconnects if the write fails.
func (k *releaseKeeper) send(w keeperMessage) {
	if k.agent != nil && writeLine(k.agent, w) != nil {
		k.disconnect()
	}
}

func (k *releaseKeeper) handleRequest(ask keeperRequest) {
	if ask.Tail {
		x := k.last.Excerpt()
		k.send(keeperMessage{Tail: &x.Text, ErrorFirst: x.ErrorFirst})
	}
	if ask.Bind != nil {
		k.allowBind(*ask.Bind)
	}
	if ask.Stop {
		k.stop(unix.Signal(ask.Ask), ask.Grace)
	}
}

// stop stops the release without restarting it.
func (k *releaseKeeper) stop(ask unix.Signal, grace time.Duration) {
	k.ordered = true
	if k.p == nil {
		k.finish()
		return
	}
	go func(p *Process) {
		if err := p.Stop(ask, grace); err != nil { // p.Done may never close
			k.todo <- func() { k.ended(endingOf(p)) }
		}
	}(k.p)
}
