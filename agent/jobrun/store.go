// Package jobrun runs scheduled jobs on a machine, each at most once.
//
// A run has a directory, which is made before anything starts and proves that the run is known. A detached process, the runner,
// holds a lock on the run's record for as long as it lives, and writes the result. So an agent can end at any time, and the next
// one finds all that it needs on the disk.
package jobrun

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The files of a run.
const (
	recordName  = "run.json"    // a record, which the runner keeps locked
	resultName  = "result.json" // a starling.JobRun
	outputName  = "output.log"  // and its predecessor, with the suffix .1
	stopName    = "stop"        // asks the runner to stop, and says why
	partialName = "partial"     // exists if the beginning of the output was dropped
)

const (
	// outputBytes bounds each of a run's two output files.
	outputBytes = 64 << 10
	// forgetAfter is how long the runs of a job are kept after its last one.
	forgetAfter = 400 * 24 * time.Hour
	stopWithin  = stopGrace + 15*time.Second
)

type record struct {
	Version int            `json:"version"`
	Goal    *starling.Goal `json:"goal"`
	Tree    uint64         `json:"tree"`
}

// Run names a run. Its fields must have passed starling.CheckJobRun.
type Run struct{ Job, ID string }

// Store holds the runs of one app. It is safe for concurrent use.
type Store struct {
	Dir       string   // in the app's directory
	Runner    []string // the program that calls Main, if Arg follows
	RunnerEnv []string
	Scope     proc.ScopeFunc // nil: runners stay in the agent's cgroup
	Log       *slog.Logger

	settling sync.Mutex // held while a run is looked for and started

	mu   sync.Mutex
	live map[Run]*record // nil until the directory has been read
}

func (s *Store) path(r Run, name string) string { return filepath.Join(s.Dir, r.Job, r.ID, name) }

// Goals returns the goals with whose releases jobs are running.
func (s *Store) Goals() (goals []*starling.Goal) {
	for _, rec := range s.running() {
		goals = append(goals, rec.Goal)
	}
	return goals
}

// running returns the runs whose runners live.
func (s *Store) running() map[Run]*record {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live == nil {
		s.live = map[Run]*record{}
		records, _ := fs.Glob(os.DirFS(s.Dir), "*/*/"+recordName) // the pattern is valid
		for _, name := range records {
			dir := filepath.Dir(name)
			r, rec := Run{filepath.Dir(dir), filepath.Base(dir)}, &record{}
			if s.isLocked(r) && readJSON(s.path(r, recordName), rec) == nil {
				s.live[r] = rec
			}
		}
	}
	if maps.DeleteFunc(s.live, func(r Run, _ *record) bool { return !s.isLocked(r) }); len(s.live) == 0 {
		return nil
	}
	return maps.Clone(s.live)
}

// isLocked reports whether a run's runner lives. If that cannot be told, it may.
func (s *Store) isLocked(r Run) bool {
	f, err := os.Open(s.path(r, recordName))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer func() { _ = f.Close() }() // only read
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// Refusal is an error after which a run is not tried again.
type Refusal struct {
	State  starling.JobRunState
	Reason string
}

func (r Refusal) Error() string { return r.Reason }

// Settle returns the state of a run. If the run is not known yet, it starts the order that prepare returns, or records a
// Refusal. After another error of prepare the run is still unknown.
func (s *Store) Settle(r Run, prepare func() (*Order, error)) (*starling.JobRun, error) {
	s.settling.Lock()
	defer s.settling.Unlock()
	if _, err := os.Stat(s.path(r, "")); !errors.Is(err, fs.ErrNotExist) {
		return s.state(r)
	}
	order, err := prepare()
	for other := range s.running() {
		if other.Job == r.Job { // another region's leader has started it
			err = Refusal{starling.JobMissed, "run " + other.ID + " was still running"}
		}
	}
	refusal, refused := errors.AsType[Refusal](err)
	if err != nil && !refused {
		return nil, err
	}
	if err := s.claim(r); err != nil {
		return &starling.JobRun{State: starling.JobMissed, Reason: "the machine cannot record it: " + err.Error()}, nil
	}
	if !refused {
		if err := s.start(r, order); err != nil {
			refusal, refused = Refusal{starling.JobFailed, "it could not be started: " + err.Error()}, true
		}
	}
	s.prune(r.Job)
	if refused {
		result := &starling.JobRun{State: refusal.State, Reason: refusal.Reason}
		s.logFailure(writeResult(s.path(r, ""), result))
		return result, nil
	}
	return s.state(r)
}

// claim makes a run's directory durably.
func (s *Store) claim(r Run) error {
	if err := os.MkdirAll(s.path(r, ""), 0o700); err != nil {
		return err
	}
	return errors.Join(fsutil.SyncDir(filepath.Join(s.Dir, r.Job)), fsutil.SyncDir(s.Dir), fsutil.SyncDir(filepath.Dir(s.Dir)))
}

func (s *Store) state(r Run) (*starling.JobRun, error) {
	rec, state := &record{Goal: &starling.Goal{}}, &starling.JobRun{State: starling.JobRunning}
	_ = readJSON(s.path(r, recordName), rec) // a refused run has none
	if !s.isLocked(r) {
		if err := readJSON(s.path(r, resultName), state); err != nil {
			state = &starling.JobRun{State: starling.JobLost, Reason: "the machine restarted, its disk is full, or the job's runner was killed"}
			if rec.Tree != 0 {
				left := proc.Tree{App: proc.ApartFrom(filepath.Dir(s.Dir)), TreeID: rec.Tree}
				if _, err := left.End(unix.SIGKILL, 0); err != nil {
					return nil, fmt.Errorf("end what a lost run has left: %w", err)
				}
			}
		}
	}
	state.Deployment = rec.Goal.Deployment
	return state, nil
}

// Output returns what a run has printed, or an error that wraps starling.ErrNotFound.
func (s *Store) Output(r Run) (*starling.JobOutput, error) {
	if _, err := os.Stat(s.path(r, "")); err != nil {
		return nil, fmt.Errorf("run %s of job %s: %w", r.ID, r.Job, starling.ErrNotFound)
	}
	out := &starling.JobOutput{}
	for _, name := range []string{outputName + ".1", outputName} {
		text, err := os.ReadFile(s.path(r, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		out.Text += string(text)
	}
	_, err := os.Stat(s.path(r, partialName))
	out.Partial = err == nil
	return out, nil
}

// StopAll stops the running jobs, and waits for them unless ctx ends.
func (s *Store) StopAll(ctx context.Context, why string) {
	ctx, cancel := context.WithTimeout(ctx, stopWithin)
	defer cancel()
	for r, rec := range s.running() {
		if err := renameio.WriteFile(s.path(r, stopName), []byte(why), 0o600); err != nil { // a stop must work on a full disk
			tree := proc.Tree{App: proc.ApartFrom(filepath.Dir(s.Dir)), TreeID: rec.Tree}
			_, err = tree.End(unix.SIGTERM, stopGrace)
			s.logFailure(err)
		}
	}
	for len(s.running()) > 0 && retry.Sleep(ctx, stopPoll) == nil {
	}
}

// prune removes the runs that the servers have forgotten. A job that has just run is current.
func (s *Store) prune(current string) {
	jobs, _ := os.ReadDir(s.Dir) // it has just been made
	for _, job := range jobs {
		runs, _ := os.ReadDir(filepath.Join(s.Dir, job.Name())) // by name, which is by time
		keep := starling.MaxJobRunsKept
		if info, err := job.Info(); err == nil && job.Name() != current && time.Since(info.ModTime()) > forgetAfter {
			keep = 0
		}
		for _, run := range runs[:max(0, len(runs)-keep)] {
			if r := (Run{job.Name(), run.Name()}); !s.isLocked(r) {
				s.logFailure(os.RemoveAll(s.path(r, "")))
			}
		}
		_ = os.Remove(filepath.Join(s.Dir, job.Name())) // only if it is empty
	}
}

func (s *Store) logFailure(err error) {
	if err != nil {
		s.Log.Warn("cannot manage the runs of scheduled jobs", "error", err)
	}
}

func readJSON(name string, v any) error {
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

func writeResult(dir string, result *starling.JobRun) error {
	result.EndedAt = time.Now().UTC()
	text, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return errors.Join(renameio.WriteFile(filepath.Join(dir, resultName), text, 0o600), fsutil.SyncDir(dir))
}
