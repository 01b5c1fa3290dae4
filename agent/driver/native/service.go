package native

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// service keeps a release's run command running. While it is on trial, the first
// crash ends it; once kept, it is started again with back-off. A worker that has
// finished has not crashed: see worker.go. One goroutine, run, owns the process.
type service struct {
	cmd     proc.Command
	check   *health.Checker // nil: it need only run for settleTime
	log     *slog.Logger
	last    *applog.Tail
	restart starling.Restart
	ready   func(context.Context) error // nil: always
	launch  func(proc.Command) (*proc.Process, error)
	backup  backupFunc
	ports   portHandler
	adopted *proc.Process // of an earlier agent; nil: none
	*driver.Board

	mu       sync.Mutex
	kept     bool                         // past its trial: restart from now on
	failed   bool                         // the trial has ended by itself
	well     chan struct{}                // closed with kept
	fell     chan struct{}                // closed with failed; what the release has left behind may still be ending
	began    atomic.Pointer[time.Time]    // of the present process under this agent; nil before the first
	runs     atomic.Pointer[proc.Process] // the present process; nil before the first
	reported atomic.Pointer[proc.Process] // see reportFailing
	leaves   atomic.Bool                  // what a keeper holds goes on without this agent
	renewed  atomic.Pointer[time.Time]    // when a worker's last run ended; nil before that, and after a crash
	worked   atomic.Bool                  // that run lasted proc.MinWorkTime

	cancel context.CancelFunc
	done   chan struct{} // closed when the process is gone for good
	err    error         // why a trial ended by itself; read after done
}

// portHandler directs traffic as a service's process comes and goes.
type portHandler interface {
	hasPort() bool
	awaitListening(ctx context.Context, p *proc.Process) error // before the health check
	healthy(p *proc.Process)
	exiting()                           // by itself, or because of restart_after
	finishRequests(ctx context.Context) // before a stop because of restart_after
	crashed(pause time.Duration)        // it will be started again after the pause
	givenUp()
	checkNamedPorts() error           // at the end of a trial
	likelyCause(failure error) string // of a failed trial, or ""
}

// unhealthyPoll is how often a process with restart_after is looked at.
const unhealthyPoll = 200 * time.Millisecond

// serviceConfig is what a service runs and whom it tells.
type serviceConfig struct {
	cmd     proc.Command
	out     io.Writer
	check   *health.Checker
	log     *slog.Logger
	changed func()
	crashed func()               // see board
	kept    bool                 // past its trial from the start
	deploy  *starling.DeploySpec // says how it is started again and stopped
	// ready makes sure before each start but that of a trial that the release is what was built; nil: nobody does.
	ready func(context.Context) error
	// launch starts the command; nil: as a child of this process, which ends with it.
	launch func(proc.Command) (*proc.Process, error)
	backup backupFunc    // nil: there are no keepers
	held   *proc.Process // runs already, past its trial; nil: none does
	ports  portHandler   // nil: it has none
}

func newService(c serviceConfig) *service {
	s := &service{cmd: c.cmd, check: c.check, ready: c.ready, launch: c.launch, backup: c.backup, ports: c.ports, adopted: c.held, log: c.log, last: &applog.Tail{}, Board: driver.NewBoard(c.changed),
		well: make(chan struct{}), fell: make(chan struct{}), done: make(chan struct{}), restart: c.deploy.RestartOrDefault()}
	s.cmd.Signal, s.cmd.Grace = proc.StopOf(c.deploy)
	s.cmd.MainOnly = c.deploy.StopScope == starling.StopMain
	s.Crashed = c.crashed
	s.Crashes.Steady = s.restart.Interval.D()
	if c.kept {
		s.keepUp()
	}
	if c.check != nil {
		c.check.Owner = &health.PortOwnerCheck{Pids: s.pids, Env: c.check.Env}
		c.check.AwaitNextRun = s.awaitNextRun
		observe := c.check.Observe
		c.check.Observe = func(err error) {
			if s.reportFailing(err); observe != nil {
				observe(err)
			}
		}
	}
	s.cmd.Out = io.MultiWriter(c.out, s.last)
	if s.launch == nil {
		s.launch = proc.Start
	}
	s.runs.Store(c.held)
	return s
}

// start starts the run command. A service on trial that cannot be started
// is an error; a kept one is tried again with back-off.
func (s *service) start() error {
	p := s.runs.Load()
	if !s.kept {
		var err error
		if p, err = s.launch(s.cmd); err != nil {
			return err
		}
		s.runs.Store(p)
		s.cmd.TreeID = 0 // each run after a crash has a tree of its own
	}
	ctx, cancel := context.WithCancel(context.Background()) // ended by Stop, which every owner calls
	s.cancel = cancel
	go func() {
		defer close(s.done)
		defer cancel()
		s.err = s.overseen(ctx, func() (err error) {
			if p == nil {
				p, err = s.begin(ctx, s.cmd)
			}
			return s.run(ctx, p, err)
		})
	}()
	return nil
}

func (s *service) AwaitUp(ctx context.Context) error { return s.Await(ctx, driver.AwaitLimit(s.check)) }

// Keep ends the trial well. An error says why it had ended ill already.
func (s *service) Keep() error {
	s.awaitVerdict()
	if s.keepUp() {
		return nil
	}
	<-s.done
	return s.trialFailure(s.err)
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

// Stop ends the process, gently at first, and returns when it is gone.
func (s *service) Stop() {
	s.cancel()
	<-s.done
}

// becomesWell waits until the present process is healthy.
func (s *service) becomesWell(ctx context.Context) error {
	if s.ports != nil {
		if err := s.ports.awaitListening(ctx, s.runs.Load()); err != nil {
			return err
		}
	}
	err := driver.UntilWell(ctx, s.check)
	if err == nil {
		err = s.awaitSteadyRun(ctx)
	}
	if err == nil && s.ports != nil {
		s.ports.healthy(s.runs.Load())
	}
	return err
}

// restartAfter returns how long checks may fail before the process is restarted; zero: without limit.
func (s *service) restartAfter() time.Duration {
	if s.check == nil {
		return 0
	}
	return s.check.Spec.RestartAfter.D()
}

// Leave ends what this agent does for the release. One that a keeper holds goes on; a child does not.
func (s *service) Leave() {
	s.leaves.Store(true)
	s.Stop()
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
			err = s.oversee(ctx, p, &turns)
		}
		if ctx.Err() != nil {
			return nil
		}
		if s.endTrial() {
			return err
		}
		s.renewed.Store(nil)
		often := s.Fall(time.Now(), time.Since(began), applog.WithOutput(err, s.last))
		pause, again := turns.Next(time.Since(began))
		if !again {
			s.log.Error("the release exited too often and will not be restarted", "error", err, "restarts", turns.Made)
			if s.ports != nil {
				s.ports.givenUp()
			}
			s.SetError(driver.Ended, applog.WithOutput(fmt.Errorf("%w; gave up after %d restarts", err, turns.Made), s.last))
			<-ctx.Done()
			return nil
		}
		if s.ports != nil {
			s.ports.crashed(pause)
		}
		s.log.Warn("the release exited unexpectedly; it will be restarted", "error", err, "in", pause)
		s.SetError(driver.Down, applog.WithOutput(fmt.Errorf("%w%s; restarting after %s", err, often, pause), s.last))
		if s.awaitRestart(ctx, pause) != nil {
			return nil
		}
		p, err = s.begin(ctx, s.cmd)
	}
}

// begin starts the release as soon as it is what was built. That it cannot be repaired now is no crash of it.
func (s *service) begin(ctx context.Context, cmd proc.Command) (*proc.Process, error) {
	// The pause is told to people, so chance has no part in it as it has in package retry.
	for pause := driver.ReadyRetryMin; s.ready != nil && broadcast.Closed(s.well); pause = min(2*pause, driver.ReadyRetryMax) {
		err := s.ready(ctx)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		s.log.Error("cannot start the release; retrying", "error", err, "in", pause)
		s.Set(driver.Down, fmt.Sprintf("%s; retrying after %s", err, pause))
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	s.last.Clear()
	return s.launch(cmd)
}

// track makes p the present process.
func (s *service) track(p *proc.Process) {
	s.began.Store(new(time.Now()))
	s.runs.Store(p)
	if p.Keeper != nil {
		s.last.SetSource(p.Excerpt)
	}
}

// oversee waits until p has crashed, or stops it when ctx ends. Once the trial is over, it has
// told how the process does. It covers all runs of a worker up to a crash, so that checks go on across them.
func (s *service) oversee(ctx context.Context, p *proc.Process, turns *proc.Restarts) error {
	s.track(p)
	watching, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-s.well:
			if err := s.Guard(s.log, func() error { s.Tend(watching, s); return nil }); err != nil {
				s.Set(driver.Down, err.Error())
			}
		case <-watching.Done():
		}
	}()
	defer func() {
		cancel()
		<-watched
	}()
	exiting := func() {
		cancel()
		if <-watched; s.ports != nil {
			s.ports.exiting()
		}
	}
	for unhealthy := s.staysUnhealthy(watching); ; {
		select {
		case <-p.Exited:
			if s.finished(p, turns) {
				var err error
				if p, err = s.renew(ctx, p); err != nil {
					return err
				}
				continue
			}
			s.endTrial()
			exiting() // what it has left behind may still answer
			<-p.Done
			if p.Stuck != nil {
				s.log.Error("an exited release left processes behind", "error", p.Stuck)
			}
			return turns.Explain(p)
		case <-unhealthy:
			if exiting(); s.ports != nil {
				s.ports.finishRequests(ctx)
			}
			s.stopProcess(p)
			return fmt.Errorf("it was stopped because its health check failed for %s (restart_after)", s.restartAfter())
		case <-ctx.Done():
			if p.Keeper != nil && s.leaves.Load() {
				p.LeaveKept()
			} else {
				s.stopProcess(p)
			}
			return ctx.Err()
		}
	}
}

func (s *service) stopProcess(p *proc.Process) {
	began := time.Now()
	if err := p.Stop(s.cmd.Signal, s.cmd.Grace); err != nil {
		s.log.Error("release did not stop", "error", err)
	} else if s.cmd.Signal != unix.SIGKILL && time.Since(began) >= s.cmd.Grace {
		s.log.Warn("the release did not stop in time, so its remaining processes were killed", "stop_timeout", s.cmd.Grace)
	}
}

// staysUnhealthy returns a channel that is closed when an accepted process has failed its checks for restart_after.
// A process that has not passed a check yet also gets the check's deadline to start up.
func (s *service) staysUnhealthy(ctx context.Context) <-chan struct{} {
	limit := s.restartAfter()
	if limit == 0 {
		return nil
	}
	due, started := make(chan struct{}), time.Now()
	go func() {
		select {
		case <-s.well:
		case <-ctx.Done():
		}
		for retry.Sleep(ctx, unhealthyPoll) == nil {
			failing, age := s.check.FailingFor(), time.Since(started)
			if min(failing, age) >= limit && (s.check.PassedSince(started) || age >= s.check.Spec.Deadline.D()) {
				close(due)
				return
			}
		}
	}()
	return due
}

// ComesUp implements pulse.
func (s *service) ComesUp(ctx context.Context) error {
	return s.withReason(s.Guard(s.log, func() error { return s.becomesWell(ctx) }))
}

// Beats implements pulse.
func (s *service) Beats(ctx context.Context) error {
	if err := s.Guard(s.log, func() error { return s.check.Again(ctx) }); err != nil {
		return s.withReason(err)
	}
	return s.awaitSteadyRun(ctx)
}

func (s *service) withReason(err error) error {
	if err != nil {
		return applog.WithOutput(err, s.last)
	}
	return nil
}

func (s *service) Pause() time.Duration { return s.check.Pause() }

func (s *service) Remark() string { return s.check.Remark() }

// AwaitTrial returns nil when the process does well, and the reason when it has
// ended, does not become healthy, or ctx ends.
func (s *service) AwaitTrial(ctx context.Context) error {
	checking, cancel := context.WithCancel(ctx)
	defer cancel()
	well := make(chan error, 1)
	go func() { well <- s.Guard(s.log, func() error { return s.becomesWell(checking) }) }()
	select {
	case err := <-well:
		select {
		case <-s.fell: // the check may have passed against what it has left behind
			<-s.done
			return s.trialFailure(s.err)
		default:
		}
		if err == nil && s.ports != nil {
			err = s.ports.checkNamedPorts()
		}
		if err == nil {
			s.Set(driver.Up, s.Remark())
		} else if ctx.Err() == nil {
			err = s.trialFailure(err)
		}
		return err
	case <-s.fell:
		cancel()
		<-well
		<-s.done
		return s.trialFailure(s.err)
	}
}

// trialFailure adds the last output and the likely cause to the reason for a failed trial.
func (s *service) trialFailure(err error) error {
	err = applog.WithOutput(err, s.last)
	if err != nil && s.ports != nil {
		if cause := s.ports.likelyCause(err); cause != "" {
			return fmt.Errorf("%w\nlikely cause: %s", err, cause)
		}
	}
	return err
}

// overseen runs a child's supervisor. After a fault in it the child is stopped, since nobody looks after it.
func (s *service) overseen(ctx context.Context, run func() error) error {
	err := s.Guard(s.log, run)
	if !fault.Is(err) {
		return err
	}
	if p := s.runs.Load(); p != nil {
		if stuck := fault.Safely(func() error { return p.Stop(s.cmd.Signal, s.cmd.Grace) }); stuck != nil {
			s.log.Error("release did not stop", "error", stuck)
		}
	}
	if !s.endTrial() {
		s.Set(driver.Ended, err.Error())
		<-ctx.Done()
	}
	return err
}
