package fullcell

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/trial"
)

// ChildCommand is the hidden command that calls Child. The measurement needs its own process, because only package
// testing can start virtual time, and skipping syncs cannot be undone.
const ChildCommand = "cell-child"

const stallAfter = 10 * time.Minute // of real time in which virtual time does not advance

// message is a line of the child's output.
type message struct {
	Step     string
	VirtualS float64
	Result   *result
}

func (c config) runChild(ctx context.Context, self string, tell trial.Progress) (res *result, err error) {
	if c.Dir, err = os.MkdirTemp(c.Dir, "starling-cell-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.Dir)) }()
	if err := cmp.Or(c.checkSpace(), c.checkMemory(), c.checkFileLimit()); err != nil {
		return nil, err
	}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	child := exec.CommandContext(ctx, self, ChildCommand, string(text))
	child.Env, child.Stderr = append(os.Environ(), "QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING=true"), os.Stderr
	output, err := child.StdoutPipe() // if this process dies, the child's next write ends it
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		return nil, err
	}
	// A goroutine that waits for a mutex stops virtual time. The signal prints all stacks; it fails only if the child has ended.
	watchdog := time.AfterFunc(stallAfter, func() { _ = child.Process.Signal(syscall.SIGQUIT) })
	defer watchdog.Stop()
	var m message
	for lines := json.NewDecoder(output); m.Result == nil && err == nil; {
		err = lines.Decode(&m)
		watchdog.Reset(stallAfter)
		tell.Tell(m.Step, m.VirtualS, 0, "virtual seconds")
	}
	if err := cmp.Or(child.Wait(), err); err != nil {
		return nil, fmt.Errorf("the cell ended in step %s, after %.0f virtual seconds: %w", m.Step, m.VirtualS, cmp.Or(ctx.Err(), err))
	}
	m.Result.Computer = trial.ThisComputer()
	m.Result.PeakMemoryMB = float64(child.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6
	m.Result.noteMisses()
	return m.Result, nil
}

// Child measures what its argument describes, and exits without stopping the agents. It returns only if it cannot start.
func Child(argument string) error {
	var c config
	if err := json.Unmarshal([]byte(argument), &c); err != nil {
		return err
	}
	if err := faults.SkipSyncs(); err != nil {
		return err
	}
	c.tuneHeap()
	log, stopProfile, err := c.openLogs()
	if err != nil {
		return err
	}
	output := json.NewEncoder(os.Stdout)
	send := func(m message) {
		if output.Encode(m) != nil { // the parent has ended
			os.Exit(1)
		}
	}
	done := make(chan *result)
	go func() {
		res := <-done
		if err := stopProfile(); err != nil {
			res.Error = cmp.Or(res.Error, err.Error())
		}
		send(message{Result: res})
		os.Exit(0)
	}()
	os.Args = os.Args[:1]
	testing.Main(regexp.MatchString, []testing.InternalTest{{Name: "cell", F: func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			done <- c.measure(t.Context(), log, send)
			done <- nil // blocks outside the bubble, which stops virtual time
		})
	}}}, nil, nil)
	return nil
}

// openLogs opens the agents' log and starts profiling, if they are wanted.
func (c *config) openLogs() (_ slog.Handler, stop func() error, _ error) {
	if c.Logs == "" {
		return slog.DiscardHandler, func() error { return nil }, nil
	}
	err := os.MkdirAll(c.Logs, 0o755)
	create := func(name string) *os.File {
		f, createErr := os.Create(filepath.Join(c.Logs, name))
		err = cmp.Or(err, createErr)
		return f
	}
	log, cpu, heap := create("agents.log"), create("cpu.pprof"), create("heap.pprof")
	if err != nil {
		return nil, nil, err
	}
	return slog.NewTextHandler(log, nil), func() error {
		pprof.StopCPUProfile()
		return errors.Join(pprof.WriteHeapProfile(heap), cpu.Close(), heap.Close())
	}, pprof.StartCPUProfile(cpu)
}
