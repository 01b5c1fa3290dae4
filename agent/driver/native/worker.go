package native

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A worker is a process without a port. When it has finished, as proc.Restarts.Finished decides, its next run takes its
// place: the trial, the checks and the condition go on as if there were one process.

// listenerPoll is the interval at which a new process that has no port in the app file is examined for one.
const listenerPoll = proc.MinWorkTime / 2

// hasPort implements portHandler. It looks at the settings and at listeners, because every process gets $PORT, even a worker.
func (m *member) hasPort() bool {
	if m.mustListen || m.listened.Load() {
		return true
	}
	if m.part.Process != "" {
		return m.part.Serves
	}
	// Part.Serves is always true for the only process of an app, so apply it to the same settings as a named process.
	d := &m.part.Goal.Deploy
	named := starling.Part{Process: "worker", Deploy: *d}
	return named.Serves() || d.PassesSockets() || d.HasHosts()
}

// watchForListener finds out whether a process uses $PORT although the app file does not say so.
func (m *member) watchForListener() {
	for waiting := within(listenTimeout); !m.hasPort() && waiting(); {
		select {
		case <-m.done:
			return
		case <-time.After(listenerPoll):
		}
		serves, _ := m.servesMainPort() // without evidence it is a worker
		m.listened.Store(serves)
	}
}

func (s *service) isWorker() bool { return s.ports == nil || !s.ports.hasPort() }

// finished reports whether p, which has exited, is a worker that has not crashed.
func (s *service) finished(p *proc.Process, turns *proc.Restarts) bool {
	if !s.isWorker() {
		return false
	}
	ran := time.Since(*s.began.Load())
	s.worked.Store(ran >= proc.MinWorkTime)
	s.renewed.Store(new(time.Now())) // a check may fail before the exit status is known
	<-p.Done
	return turns.Finished(p, ran)
}

// renew starts the run that follows a finished one. It keeps the tree, by which a switch tells the processes of the
// new release from those that it must stop.
func (s *service) renew(ctx context.Context, finished *proc.Process) (*proc.Process, error) {
	cmd := s.cmd
	cmd.TreeID = finished.Tree.TreeID
	var p *proc.Process
	err := ctx.Err()
	if err == nil {
		s.log.Info("the process has finished with exit status 0; starting it again")
		p, err = s.begin(ctx, cmd)
	}
	if err == nil {
		s.track(p)
	} else if s.leaves.Load() {
		_ = s.awaitRestart(ctx, minBackupPause) // only to leave the start to a backup keeper
	}
	return p, err
}

// awaitNextRun implements health.Checker.AwaitNextRun.
func (s *service) awaitNextRun(ctx context.Context, t time.Time) bool {
	for {
		began := s.began.Load() // before renewed, which is stored first
		if at := s.renewed.Load(); at != nil && at.After(t) {
			return true
		}
		crashed := began != nil && began.After(t)
		if crashed || !s.isWorker() || retry.Sleep(ctx, pollPause) != nil {
			return false
		}
	}
}

// awaitSteadyRun keeps a worker that only ever exits from counting as healthy. Once a run has ended, it waits until
// another is running, and that one or the one before it has lasted proc.MinWorkTime.
func (s *service) awaitSteadyRun(ctx context.Context) error {
	for s.renewed.Load() != nil {
		if !s.runs.Load().Ended() && (s.worked.Load() || time.Since(*s.began.Load()) >= proc.MinWorkTime) {
			break
		}
		if err := retry.Sleep(ctx, pollPause); err != nil {
			return err
		}
	}
	return nil
}

// awaitVerdict waits until it is known whether the exit of a process on trial was a crash.
func (s *service) awaitVerdict() {
	for !broadcast.Closed(s.well) && !broadcast.Closed(s.fell) && !broadcast.Closed(s.done) && s.runs.Load().Ended() {
		time.Sleep(pollPause)
	}
}
