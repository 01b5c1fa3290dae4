package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/retry"
)

const (
	watchPause    = time.Second // between a check that has failed and the next
	readyRetryMin = time.Second // between two attempts to repair a release
	readyRetryMax = 30 * time.Second
)

// service keeps a release's run command running. While it is on trial, the first
// exit ends it; once kept, it is started again with back-off. One goroutine, run,
// owns the process.
type service struct {
	cmd     proc.Command
	check   *checker // nil: it need only run for settleTime
	log     *slog.Logger
	last    *applog.Tail
	restart starling.Restart
	ready   func(context.Context) error // nil: always
	launch  func(proc.Command) (*proc.Process, error)
	*board

	mu         sync.Mutex
	kept       bool                         // past its trial: restart from now on
	failed     bool                         // the trial has ended by itself
	well       chan struct{}                // closed with kept
	fell       chan struct{}                // closed with failed; what the release has left behind may still be ending
	runs       atomic.Pointer[proc.Process] // the present process; nil before the first
	porch      *porch                       // nil: none
	taking     atomic.Bool                  // it takes over from the release before, which still runs
	overlapped bool                         // it has run beside the release before
	leaves     atomic.Bool                  // what a keeper holds goes on without this agent

	cancel context.CancelFunc
	done   chan struct{} // closed when the process is gone for good
	err    error         // why a trial ended by itself; read after done
}

// serviceConfig is what a service runs and whom it tells.
type serviceConfig struct {
	cmd     proc.Command
	out     io.Writer
	check   *checker
	log     *slog.Logger
	changed func()
	crashed func()               // see board
	kept    bool                 // past its trial from the start
	deploy  *starling.DeploySpec // says how it is started again and stopped
	// ready makes sure before each start but that of a trial that the release is what was built; nil: nobody does.
	ready func(context.Context) error
	// launch starts the command; nil: as a child of this process, which ends with it.
	launch func(proc.Command) (*proc.Process, error)
	held   *proc.Process // runs already, past its trial; nil: none does
	porch  *porch        // where connections wait for it; nil: nowhere
	taking bool          // see service
}

// startService starts the run command. A service on trial that cannot be started
// is an error; a kept one is tried again with back-off.
func startService(c serviceConfig) (*service, error) {
	ctx, cancel := context.WithCancel(context.Background()) // ended by stop, which every owner calls
	s := &service{cmd: c.cmd, check: c.check, ready: c.ready, launch: c.launch, porch: c.porch, log: c.log, last: &applog.Tail{}, board: newBoard(c.changed),
		well: make(chan struct{}), fell: make(chan struct{}), cancel: cancel, done: make(chan struct{}), restart: c.deploy.RestartOrDefault()}
	s.taking.Store(c.taking)
	s.cmd.Signal, s.cmd.Grace = proc.StopOf(c.deploy)
	s.crashed = c.crashed
	s.falls.steady = s.restart.Interval.D()
	if c.kept {
		s.keepUp()
	}
	if c.check != nil {
		c.check.witness = &witness{pids: s.pids, narrow: s.narrow, env: c.check.env}
	}
	s.cmd.Out = io.MultiWriter(c.out, s.last)
	if s.launch == nil {
		s.launch = proc.Start
	}
	p := c.held
	if !c.kept {
		var err error
		if p, err = s.launch(s.cmd); err != nil {
			cancel()
			return nil, err
		}
		s.cmd.TreeID = 0 // each run after this one has a tree of its own
	}
	go func() {
		defer close(s.done)
		defer cancel()
		s.err = s.overseen(ctx, func() (err error) {
			if p == nil {
				p, err = s.begin(ctx)
			}
			return s.run(ctx, p, err)
		})
	}()
	return s, nil
}

func (s *service) awaitUp(ctx context.Context) error { return s.await(ctx, awaitLimit(s.check)) }

// keep ends the trial well. An error says why it had ended ill already.
func (s *service) keep() error {
	if s.keepUp() {
		return nil
	}
	<-s.done
	return applog.WithOutput(s.err, s.last)
}

// keepUp ends the trial well; false: it has ended ill already.
func (s *service) keepUp() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.failed && !s.kept {
		s.kept = true
		close(s.well)
	}
	return s.kept
}

// endTrial ends the trial ill; false: there is none any more.
func (s *service) endTrial() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.kept && !s.failed {
		s.failed = true
		close(s.fell)
	}
	return s.failed
}

// stop ends the process, gently at first, and returns when it is gone.
func (s *service) stop() {
	if w := s.release(); w != nil {
		w.close()
	}
}

// release is stop, but connections wait for the next release.
func (s *service) release() *porch {
	s.cancel()
	<-s.done
	return s.porch
}

// settle has a process that does well serve whoever has waited for it, and whoever will wait for the next.
func (s *service) settle(p *proc.Process) {
	if s.porch == nil || p == nil || s.taking.Load() {
		return
	}
	s.porch.letIn(p)
	s.porch.open(p)
}

// becomesWell waits until the present process does well.
func (s *service) becomesWell(ctx context.Context) error {
	if s.porch != nil && s.porch.held() { // a check would wait there, too
		for end := time.Now().Add(listenFor); time.Now().Before(end); {
			doors, err := doorsOf(pack{s.runs.Load()}, s.porch.ports)
			closeDoors(doors)
			if err != nil || len(doors) > 0 {
				break
			}
			if err := retry.Sleep(ctx, drainPause); err != nil {
				return err
			}
		}
	}
	return untilWell(ctx, s.check)
}

// leave ends what this agent does for the release. One that a keeper holds goes on; a child does not.
func (s *service) leave() {
	s.leaves.Store(true)
	s.stop()
}

// pids lists the processes of the release that run now.
func (s *service) pids() ([]int, error) {
	if p := s.runs.Load(); p != nil {
		return p.Pids(), nil
	}
	return nil, nil
}

// run is the supervisor. p is the first process, or nil with the error of its start.
func (s *service) run(ctx context.Context, p *proc.Process, err error) error {
	turns := proc.Restarts{Policy: s.restart}
	for {
		began := time.Now()
		if p != nil {
			err = s.oversee(ctx, p)
		}
		if ctx.Err() != nil {
			return nil
		}
		if s.endTrial() {
			return err
		}
		often := s.fall(time.Now(), time.Since(began), applog.WithOutput(err, s.last))
		pause, again := turns.Next(time.Since(began))
		if !again {
			s.log.Error("the release has ended by itself too often and stays down", "error", err, "restarts", turns.Made)
			if s.porch != nil {
				s.porch.close()
			}
			s.set(ended, applog.WithOutput(fmt.Errorf("%w; given up after %d restarts", err, turns.Made), s.last).Error())
			<-ctx.Done()
			return nil
		}
		s.log.Warn("the release has ended by itself; it will be started again", "error", err, "in", pause)
		s.set(down, applog.WithOutput(fmt.Errorf("%w%s; started again after %s", err, often, pause), s.last).Error())
		if retry.Sleep(ctx, pause) != nil {
			return nil
		}
		p, err = s.begin(ctx)
	}
}

// begin starts the release as soon as it is what was built. That it cannot be repaired now is no crash of it.
func (s *service) begin(ctx context.Context) (*proc.Process, error) {
	// The pause is told to people, so chance has no part in it as it has in package retry.
	for pause := readyRetryMin; s.ready != nil; pause = min(2*pause, readyRetryMax) {
		err := s.ready(ctx)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		s.log.Error("the release cannot be started; trying again", "error", err, "in", pause)
		s.set(down, fmt.Sprintf("%s; tried again after %s", err, pause))
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	s.last.Clear()
	return s.launch(s.cmd)
}

// oversee waits until p has ended, or stops it when ctx ends. Once the trial is over, it has
// told how the process does.
func (s *service) oversee(ctx context.Context, p *proc.Process) error {
	s.runs.Store(p)
	if p.Keeper != nil {
		s.last.SetSource(p.LastLines)
	}
	watching, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-s.well:
			if now, _ := s.status(); now == up { // since its trial
				s.settle(p)
			}
			if err := s.guard(s.log, func() error { s.tend(watching, s); return nil }); err != nil {
				s.set(down, err.Error())
			}
		case <-watching.Done():
		}
	}()
	defer func() {
		cancel()
		<-watched
	}()
	select {
	case <-p.Exited:
		s.endTrial()
		s.holdPorch()
		cancel() // what it has left behind may still answer
		<-p.Done
		if p.Stuck != nil {
			s.log.Error("a release that has ended has left processes behind", "error", p.Stuck)
		}
		return proc.ExitError(p)
	case <-ctx.Done():
		if p.Keeper != nil && s.leaves.Load() {
			p.LeaveKept()
			return ctx.Err()
		}
		if err := p.Stop(s.cmd.Signal, s.cmd.Grace); err != nil {
			s.log.Error("a release does not end", "error", err)
		}
		s.holdPorch()
		return ctx.Err()
	}
}

// narrow leaves out the listeners of the release before and of the next one, as long as they run beside this.
func (s *service) narrow(all []sockets.Listener) []sockets.Listener {
	if before := s.check.rival.Load(); before != nil {
		all = before.without(all)
	}
	if next := s.check.next.Load(); next != nil {
		all = next.pack().without(all)
	}
	if s.porch != nil {
		all = s.porch.without(all)
	}
	return all
}

func (s *service) holdPorch() {
	if s.porch != nil {
		s.porch.hold()
	}
}

// comesUp implements pulse.
func (s *service) comesUp(ctx context.Context) error {
	err := s.guard(s.log, func() error { return s.becomesWell(ctx) })
	if err == nil {
		s.settle(s.runs.Load())
	}
	return s.withReason(err)
}

// beats implements pulse.
func (s *service) beats(ctx context.Context) error {
	return s.withReason(s.guard(s.log, func() error { return s.check.again(ctx) }))
}

func (s *service) withReason(err error) error {
	if err != nil {
		return applog.WithOutput(err, s.last)
	}
	return nil
}

func (s *service) pause() time.Duration { return s.check.pause() }

func (s *service) remark() string { return s.check.remark() }

// awaitTrial returns nil when the process does well, and the reason when it has
// ended, does not become healthy, or ctx ends.
func (s *service) awaitTrial(ctx context.Context) error {
	checking, cancel := context.WithCancel(ctx)
	defer cancel()
	well := make(chan error, 1)
	go func() { well <- s.guard(s.log, func() error { return s.becomesWell(checking) }) }()
	select {
	case err := <-well:
		select {
		case <-s.fell: // the check may have passed against what it has left behind
			<-s.done
			return applog.WithOutput(s.err, s.last)
		default:
		}
		if err == nil {
			s.set(up, s.remark())
		} else if ctx.Err() == nil {
			err = applog.WithOutput(err, s.last)
		}
		return err
	case <-s.fell:
		cancel()
		<-well
		<-s.done
		return applog.WithOutput(s.err, s.last)
	}
}
