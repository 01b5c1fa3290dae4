package jobrun

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Arg, after Store.Runner, makes the program call Main.
const Arg = "--job"

const (
	lockFD        = 3
	maxOrderBytes = 64 << 20
	stopGrace     = 10 * time.Second // between SIGTERM and SIGKILL
	stopPoll      = 200 * time.Millisecond
)

// Order is what a runner reads from its standard input. It has secrets, so it is never stored.
type Order struct {
	Goal    *starling.Goal `json:"-"`
	Timeout time.Duration

	// As in proc.Command.
	Argv     []string
	Dir      string
	Env      []string
	User     string
	Limits   starling.Limits
	Launcher *proc.Launcher
	Secrets  []byte

	// The app's log gets the output too.
	AppLog string
	Logs   starling.Logs

	// The Store sets these.
	Job, RunDir string
	Tree        uint64
	InScope     bool
}

// start starts a runner, which inherits the lock.
func (s *Store) start(r Run, order *Order) error {
	if s.Runner == nil {
		return errors.New("scheduled jobs need an agent that runs keepers")
	}
	app := filepath.Dir(s.Dir)
	rec := &record{Version: 1, Goal: order.Goal, Tree: proc.NewTree(proc.ApartFrom(app))}
	lock, err := os.OpenFile(s.path(r, recordName), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the runner has its own descriptor
	if err := errors.Join(unix.Flock(int(lock.Fd()), unix.LOCK_EX), json.NewEncoder(lock).Encode(rec)); err != nil {
		return err
	}
	cmd := exec.CommandContext(context.Background(), s.Runner[0], append(slices.Clone(s.Runner[1:]), Arg, filepath.Base(app)+"/"+r.Job)...) // the name is for process listings
	cmd.Args[0], cmd.Dir, cmd.ExtraFiles, cmd.SysProcAttr = "starling", "/", []*os.File{lock}, &syscall.SysProcAttr{Setsid: true}
	cmd.Env = append([]string{}, s.RunnerEnv...) // not nil, which would pass on the agent's
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	order.Job, order.RunDir, order.Tree = r.Job, s.path(r, ""), rec.Tree
	if pid := cmd.Process.Pid; s.Scope != nil { // the runner starts nothing until it has read its order
		order.InScope = s.Scope(proc.Scope{App: filepath.Base(app), ID: strconv.Itoa(pid), Pid: pid, Limits: order.Limits, Grace: stopGrace})
	}
	s.running() // reads the directory, if that has not happened yet
	s.mu.Lock()
	s.live[r] = rec
	s.mu.Unlock()
	err = errors.Join(json.NewEncoder(in).Encode(order), in.Close())
	go func() { _ = cmd.Wait() }() // only reaps it
	return err
}

// Main is the runner. It runs the Order in in to its end, and writes the result.
func Main(ctx context.Context, in io.Reader) error {
	unix.CloseOnExec(lockFD)
	var o Order
	if err := json.NewDecoder(io.LimitReader(in, maxOrderBytes)).Decode(&o); err != nil {
		return fmt.Errorf("read the job's instructions: %w", err)
	}
	ended := o.run(ctx)
	result := &starling.JobRun{State: starling.JobFailed, Status: ended.Status, Reason: ended.Reason}
	switch {
	case ended.Reason != "":
	case ended.Status != 0:
		result.Reason = fmt.Sprint("exit status ", ended.Status)
	default:
		result.State = starling.JobSucceeded
	}
	return writeResult(o.RunDir, result)
}

func (o *Order) run(ctx context.Context) *starling.RunEnded {
	log := slog.New(slog.DiscardHandler)
	kept := &keptOutput{File: applog.NewFile(filepath.Join(o.RunDir, outputName), outputBytes, 1, log), dir: o.RunDir}
	p, err := proc.Start(proc.Command{
		Argv: o.Argv, Dir: o.Dir, Env: o.Env, User: o.User, Limits: o.Limits, Launcher: o.Launcher, Secrets: o.Secrets,
		Apart: true, TreeID: o.Tree, InScope: o.InScope, Signal: unix.SIGTERM, Grace: stopGrace, Log: log,
		Entrance: &proc.Entrance{Keeper: []string{"/proc/self/exe", os.Args[1]}, Call: proc.HearsNothing},
		Out:      io.MultiWriter(kept, applog.Labelled(o.Job, applog.NewFile(o.AppLog, int64(o.Logs.MaxMB)<<20, o.Logs.Files, log))),
	})
	if err != nil {
		return &starling.RunEnded{Status: proc.StartFailureStatus(err), Reason: starling.MaskSecrets(o.Secrets).Replace(err.Error())}
	}
	cause := o.await(ctx, p)
	if cause != nil {
		if stuck := p.Stop(unix.SIGTERM, stopGrace); stuck != nil {
			return &starling.RunEnded{Status: 128 + int(unix.SIGKILL), Reason: errors.Join(cause, stuck).Error()}
		}
	}
	if proc.RanOutOfMemory(p.Err) {
		cause = p.Err
	}
	return proc.EndedAs(p.Err, cause)
}

// await returns nil when p has ended, or why it must be stopped.
func (o *Order) await(ctx context.Context, p *proc.Process) error {
	timeout := time.After(o.Timeout)
	for poll := time.Tick(stopPoll); ; {
		select {
		case <-p.Done:
			return nil
		case <-timeout:
			return fmt.Errorf("it timed out after %s", o.Timeout)
		case <-ctx.Done():
			return errors.New("the machine was shut down")
		case <-poll:
			if why, err := os.ReadFile(filepath.Join(o.RunDir, stopName)); err == nil {
				return errors.New(string(why))
			}
		}
	}
}

// keptOutput notes when a run's two output files no longer hold all of it.
type keptOutput struct {
	*applog.File
	dir     string
	written int64
	partial bool
}

func (k *keptOutput) Write(b []byte) (int, error) {
	n, err := k.File.Write(b)
	if k.written += int64(len(b)); !k.partial && k.written > outputBytes && k.stored() < k.written {
		k.partial = os.WriteFile(filepath.Join(k.dir, partialName), nil, 0o600) == nil
	}
	return n, err
}

func (k *keptOutput) stored() (bytes int64) {
	for _, name := range []string{k.Path, k.Name(1)} {
		if info, err := os.Stat(name); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}
