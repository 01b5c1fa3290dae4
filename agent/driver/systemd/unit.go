package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Pace of looking after units.
const (
	unitTrialEvery = 250 * time.Millisecond // while on trial
	unitBeatEvery  = time.Second            // that the main process is looked for, without a question to systemd
	unitWatchEvery = 5 * time.Second        // that systemd is asked while the main process is there
	unitRetryMin   = time.Second            // between starts of one that is kept and does not start
	unitRetryMax   = 30 * time.Second
)

// unitService runs a release by a unit of systemd, which has its own rules for restarts,
// stopping and logs: once it has started well, the agent only watches it. It outlives the
// agent, and is taken over by the next.
type unitService struct {
	bus   Bus
	unit  string
	check *health.Checker // nil: it need only be active for settleTime
	log   *slog.Logger
	kept  bool // from the start
	*driver.Board

	started chan struct{} // closed when the first start has ended
	err     error         // of that; read after started
	well    chan struct{} // closed when the trial has ended well
	over    sync.Once     // closes well
	cancel  context.CancelFunc
	done    chan struct{} // closed when run has ended

	// How it stood when it was last looked at: after the start, and then as run's goroutine sees it.
	seen      unitState
	mainSince string // start time of its main process, which tells it from a later one of the same number
	seenAt    time.Time
	begun     time.Time // when its present run was first seen
	checkedAt time.Time
	sockets   bool // systemd listens for it, as pids has found last
}

// startUnit has systemd start a release. With adopt one that is active already is left alone.
func startUnit(bus Bus, unit string, check *health.Checker, log *slog.Logger, kept, adopt bool, changed, crashed func()) *unitService {
	ctx, cancel := context.WithCancel(context.Background()) // ended by stop or leave, which every owner calls
	u := &unitService{bus: bus, unit: unit, check: check, log: log.With("unit", unit), kept: kept, Board: driver.NewBoard(changed),
		started: make(chan struct{}), well: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
	u.Crashed = crashed
	u.Crashes.Steady = starling.DefaultRestartInterval
	if check != nil {
		check.Owner = &health.PortOwnerCheck{Pids: u.pids, Activated: func() bool { return u.sockets }, Env: check.Env}
	}
	if kept {
		u.over.Do(func() { close(u.well) })
	}
	go func() {
		defer close(u.done)
		u.overseen(ctx, func() { u.run(ctx, adopt) })
	}()
	return u
}

// run starts the unit and, once it is kept, watches it until ctx ends.
func (u *unitService) run(ctx context.Context, adopt bool) {
	if adopt {
		s, err := u.bus.look(ctx, u.unit)
		adopt = err == nil && s.running()
		u.saw(s)
	}
	if !adopt {
		u.err = u.start(ctx)
	}
	close(u.started)
	if u.err != nil && !u.kept {
		return // stop or leave comes
	}
	for err, pause := u.err, unitRetryMin; err != nil; pause = min(2*pause, unitRetryMax) {
		u.Set(driver.Down, fmt.Sprintf("%s; retrying after %s", err, pause))
		if retry.Sleep(ctx, pause) != nil {
			return
		}
		err = u.start(ctx)
	}
	select {
	case <-u.well:
		u.Tend(ctx, u)
	case <-ctx.Done():
	}
}

// start has systemd start the unit anew, whatever the release before has made it count.
func (u *unitService) start(ctx context.Context) error {
	resetErr := u.bus.reset(ctx, u.unit)
	if err := u.bus.job(ctx, "restart", u.unit); err != nil {
		return err
	}
	s, err := u.bus.look(ctx, u.unit)
	if err != nil {
		return err
	}
	if resetErr == nil {
		s.restarts = 0 // those that there are have come since: the next look shows them
	} else {
		u.log.Warn("cannot reset the unit's failure count; the previous release's failures may make this one hit the start limit", "error", resetErr)
	}
	u.saw(s)
	return nil
}

// saw takes in how the unit stands.
func (u *unitService) saw(s unitState) {
	if s.invocation != u.seen.invocation || s.mainPID != u.seen.mainPID {
		u.begun = time.Now()
	}
	u.seen, u.seenAt, u.mainSince = s, time.Now(), startOf(s.mainPID)
}

// startOf returns when a process has started, in the kernel's ticks; empty if it is not there.
func startOf(pid int) string {
	if pid == 0 {
		return ""
	}
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ""
	}
	const field = 22 - 3 // of proc_pid_stat(5), after the process's name
	rest := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(rest) <= field || rest[0] == "Z" {
		return ""
	}
	return rest[field]
}

// look asks systemd how the unit stands, and returns why it does not run. One that systemd has
// started again by itself has crashed, however well it looks now.
func (u *unitService) look(ctx context.Context) error {
	s, err := u.bus.look(ctx, u.unit)
	if err != nil {
		return err
	}
	again := s.restarts - u.seen.restarts
	if s.restarts <= u.seen.restarts { // the same, or a person has started it
		again = 0
	}
	ran := time.Since(u.begun)
	u.saw(s)
	said := fmt.Errorf("unit %s exited unexpectedly and was restarted by systemd; see journalctl -u %s", u.unit, u.unit)
	for range min(again, driver.MaxFalls) {
		u.Fall(time.Now(), ran, said)
	}
	switch {
	case s.active == "failed":
		return fmt.Errorf("unit %s is %s; systemd has %w; see journalctl -u %s", u.unit, s, driver.ErrGivenUp, u.unit)
	case !s.running():
		return fmt.Errorf("unit %s is %s", u.unit, s)
	case again > 0:
		return said
	}
	return nil
}

// ComesUp implements pulse.
func (u *unitService) ComesUp(ctx context.Context) error {
	if err := u.look(ctx); err != nil {
		return err
	}
	if err := driver.UntilWell(ctx, u.check); err != nil {
		return err
	}
	return u.look(ctx)
}

// Beats implements pulse. While its main process is there, systemd need not be asked.
func (u *unitService) Beats(ctx context.Context) error {
	if time.Since(u.seenAt) >= unitWatchEvery || startOf(u.seen.mainPID) != u.mainSince {
		if err := u.look(ctx); err != nil {
			return err
		}
	}
	if time.Since(u.checkedAt) < u.check.Pause() {
		return nil
	}
	u.checkedAt = time.Now()
	return u.check.Again(ctx)
}

func (u *unitService) Pause() time.Duration { return unitBeatEvery }

func (u *unitService) Remark() string { return u.check.Remark() }

// pids lists the unit's processes.
func (u *unitService) pids() ([]int, error) {
	s, err := u.bus.look(context.Background(), u.unit) // it has a bound of its own
	u.sockets = s.sockets
	return s.pids(), err
}

// AwaitTrial returns nil when the unit does well, and the reason when it does not start,
// ends, crashes, does not become healthy, or ctx ends.
func (u *unitService) AwaitTrial(ctx context.Context) error {
	select {
	case <-u.started:
	case <-ctx.Done():
		return ctx.Err()
	}
	if u.err != nil {
		return u.err
	}
	checking, cancel := context.WithCancel(ctx)
	defer cancel()
	well := make(chan error, 1)
	go func() { well <- u.Guard(u.log, func() error { return driver.UntilWell(checking, u.check) }) }()
	for {
		var err error
		ended := false
		select {
		case err = <-well:
			ended = true
		case <-time.After(unitTrialEvery):
		}
		if fallen := u.fellOnTrial(ctx); fallen != nil {
			err = fallen
		} else if !ended {
			continue
		}
		cancel()
		if !ended {
			<-well
		}
		if err == nil {
			u.Set(driver.Up, u.Remark())
		}
		return err
	}
}

// fellOnTrial returns how the unit has ended since it was started, also if systemd has started it
// again meanwhile.
func (u *unitService) fellOnTrial(ctx context.Context) error {
	s, err := u.bus.look(ctx, u.unit)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return err
	case !s.running():
		return fmt.Errorf("unit %s has exited: it is %s; see journalctl -u %s", u.unit, s, u.unit)
	case s.restarts > u.seen.restarts:
		return fmt.Errorf("unit %s has crashed since it was started, and systemd has restarted it (%d in total); see journalctl -u %s", u.unit, s.restarts-u.seen.restarts, u.unit)
	case s.invocation != u.seen.invocation:
		return fmt.Errorf("unit %s was restarted while its health was being verified; see journalctl -u %s", u.unit, u.unit)
	}
	return nil
}

func (u *unitService) AwaitUp(ctx context.Context) error {
	return u.Await(ctx, driver.AwaitLimit(u.check))
}

// Keep ends the trial well: awaitTrial has just seen it active.
func (u *unitService) Keep() error {
	u.over.Do(func() { close(u.well) })
	return nil
}

// Stop has systemd stop the unit.
func (u *unitService) Stop() {
	u.Leave()
	// Whatever else ends: the next release needs its place. The job has a bound of its own.
	if err := u.bus.job(context.Background(), "stop", u.unit); err != nil {
		u.log.Error("cannot stop unit", "error", err)
	}
}

// Leave stops watching.
func (u *unitService) Leave() {
	u.cancel()
	<-u.done
}

// overseen watches a unit. After a fault in that the unit runs on, and is called ill.
func (u *unitService) overseen(ctx context.Context, run func()) {
	err := u.Guard(u.log, func() error { run(); return nil })
	if err == nil {
		return
	}
	u.Set(driver.Ended, err.Error())
	select {
	case <-u.started:
	default:
		u.err = err
		close(u.started)
	}
	<-ctx.Done()
}
