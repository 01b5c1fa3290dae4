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

// Of a keeper's life.
const (
	keeperFD        = 3                // its socket
	keeperPatience  = 24 * time.Hour   // for an agent to hear how a release that is not started again has ended
	keeperHeapBytes = 24 << 20         // soft limit; it includes the runtime's own memory, so a lower one keeps the collector running
	keeperTrimAfter = time.Second      // without anything to do
	keeperTrimEvery = 10 * time.Second // from then on: each garbage collection brings pages of the program back
	maxKeeperEvents = 16               // that wait for the loop
)

// releaseKeeper runs one release for an agent that may come and go: it holds the first process, its output and its
// log. To an agent that is connected it leaves what is to become of a release that has ended, and ends with it. While none
// is, it starts the release again by itself, as its policy says. All fields belong to the loop.
//
// It decides as little as possible, like containerd's shims, so that it hardly ever has to change: it may have to serve
// agents of later versions, and does not end before its release does.
type releaseKeeper struct {
	order KeeperOrder
	cmd   Command
	log   *slog.Logger
	last  *applog.Tail
	turns Restarts
	todo  chan func()

	p       *Process    // that runs; nil: none does
	began   time.Time   // when it did
	ending  *keptEnding // how the last one has ended, while none runs
	agent   net.Conn    // nil: none is there
	ordered bool        // the release is to end, for good
	over    bool

	backupAt time.Time // zero unless it is a backup keeper that has not taken over; see KeeperOrder.Backup

	agents int          // that have connected so far
	bind   *pendingBind // nil: none
}

// KeepRelease is the life of a keeper, a process of its own: it reads from in what to run, and serves agents at the
// socket that it has inherited. It returns when the release has ended and nothing more is to be done for it. args are those
// of the process, after the one that says that it is a keeper.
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
		DataLimitMB: order.DataLimitMB, MainOnly: order.MainOnly, User: order.User, Limits: order.Limits, InScope: order.InScope, Secrets: order.Secrets, Launcher: order.Launcher,
		Out: io.MultiWriter(applog.Labelled(order.Release.Part, applog.NewFile(order.Log, order.LogMax, order.Logs, log)), k.last),
	}
	guard := &bindGuard{ports: order.Ports, app: filepath.Dir(order.Socket), tree: order.Tree, ours: order.Ours, announce: k.announceBind, log: log}
	k.cmd.Entrance = &Entrance{Keeper: []string{"/proc/self/exe", os.Args[1]}, Call: HearsNothing}
	switch {
	case order.ListenFDs:
		k.cmd.Entrance.taken, k.cmd.Entrance.address = guard.taken, order.ListenAddress
	case order.SharePorts:
		k.cmd.Entrance.Call, k.cmd.Entrance.heard = unix.SYS_BIND, guard.share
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

// accept lets agents in. It ends with the process, as all that waits for somebody else here.
func (k *releaseKeeper) accept(ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			k.log.Error("this keeper is no longer reachable by any agent", "error", err)
			return
		}
		k.todo <- func() { k.welcome(c) }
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
	var trimmed [][2]uintptr // nil: there was work since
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
		k.todo <- func() { k.tell(keeperWord{Exited: true}) }
		<-p.Done
		k.todo <- func() { k.ended(endingOf(p)) }
	}()
}

// endingOf says how a process has ended that is gone.
func endingOf(p *Process) *keptEnding {
	e := &keptEnding{Left: p.left}
	if p.Err != nil {
		e.Error = p.Err.Error()
	}
	if p.Stuck != nil {
		e.Stuck = p.Stuck.Error()
	}
	return e
}

// ended decides what comes after the end of a run.
func (k *releaseKeeper) ended(e *keptEnding) {
	if k.over {
		return
	}
	e.Tail = k.last.Lines()
	k.p, k.ending = nil, e
	if k.agent != nil || k.ordered {
		k.finish()
		return
	}
	pause, again := k.turns.Next(time.Since(k.began))
	if !again {
		k.log.Error("the release exited too often and will not be restarted", "error", e.Error)
		time.AfterFunc(keeperPatience, func() { k.todo <- k.finish })
		return
	}
	k.log.Warn("the release exited while the agent is down; it will be restarted", "error", e.Error, "in", pause)
	time.AfterFunc(pause, func() { k.todo <- k.start })
}

// finish says how the release has ended, and ends the keeper.
func (k *releaseKeeper) finish() {
	if err := os.Remove(k.order.Socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		k.log.Warn("cannot remove the keeper's socket", "error", err)
	}
	k.tell(keeperWord{Ended: k.ending})
	k.over = true
}

// welcome serves a new agent. There is only one at a time, so the one before is gone, whether it knows or not.
func (k *releaseKeeper) welcome(c net.Conn) {
	k.part()
	k.agent = c
	run := &keptRun{Release: k.order.Release, Tree: k.order.Tree, Restarts: k.turns.Made, Private: k.order.Private, Ports: k.order.Ports, Beside: k.order.Beside, Backup: !k.backupAt.IsZero()}
	if k.p != nil {
		run.Pid, run.Tree, run.Alone = k.p.Pid, k.p.Tree.TreeID, k.p.Tree.alone
	}
	k.tell(keeperWord{Runs: run})
	if k.ending != nil && (k.backupAt.IsZero() || k.agents > 0) {
		k.finish()
		return
	}
	k.agents++
	k.tellBind()
	go func() {
		defer func() {
			k.todo <- func() {
				if k.agent == c {
					k.part()
					k.takeOver()
				}
			}
		}()
		for r := readLines(c); ; {
			var ask keeperAsk
			if r.next(&ask) != nil {
				return
			}
			k.todo <- func() { k.obey(ask) }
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

// part lets the present agent go.
func (k *releaseKeeper) part() {
	if k.agent != nil {
		_ = k.agent.Close() // nothing is written that way any more
		k.agent = nil
	}
}

// tell says something to the agent, if there is one. One that does not take it is none.
func (k *releaseKeeper) tell(w keeperWord) {
	if k.agent != nil && sayLine(k.agent, w) != nil {
		k.part()
	}
}

func (k *releaseKeeper) obey(ask keeperAsk) {
	if ask.Tail {
		text := k.last.Lines()
		k.tell(keeperWord{Tail: &text})
	}
	if ask.Bind != nil {
		k.allowBind(*ask.Bind)
	}
	if ask.Stop {
		k.stop(unix.Signal(ask.Ask), ask.Grace)
	}
}

// stop has the release end for good.
func (k *releaseKeeper) stop(ask unix.Signal, grace time.Duration) {
	k.ordered = true
	if k.p == nil {
		k.finish()
		return
	}
	go func(p *Process) {
		if err := p.Stop(ask, grace); err != nil { // it may never be gone
			k.todo <- func() { k.ended(endingOf(p)) }
		}
	}(k.p)
}
