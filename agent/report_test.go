package agent

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// scribe keeps posts with their times.
type scribe struct {
	mu    sync.Mutex
	fail  bool
	tries []time.Time
	posts [][]starling.MachineReport
	at    []time.Time
}

func (s *scribe) Goals(ctx context.Context, _ uint64, _ time.Duration) (rpc.Goals, error) {
	<-ctx.Done()
	return rpc.Goals{}, ctx.Err()
}

func (s *scribe) ReportMachine(_ context.Context, reports []starling.MachineReport) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tries = append(s.tries, time.Now())
	if s.fail {
		return errors.New("no leader")
	}
	s.posts, s.at = append(s.posts, reports), append(s.at, time.Now())
	return nil
}

func (s *scribe) take() (posts [][]starling.MachineReport, at []time.Time, tries int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	posts, at, tries = s.posts, s.at, len(s.tries)
	s.posts, s.at, s.tries = nil, nil, nil
	return posts, at, tries
}

func withReporter(t *testing.T, f func(r *reporter, s *scribe)) {
	bubble.Test(t, func(t *testing.T) {
		s := &scribe{}
		r := newReporter(s, testapp.NewLog())
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); r.run(ctx) }()
		f(r, s)
		cancel()
		<-done
	})
}

func report(state starling.MachineState, chunks int) starling.MachineReport {
	return starling.MachineReport{Node: "m", App: "a", State: state, ChunksDone: chunks}
}

func TestChangesOfStateAreReportedAtOnceAndTogether(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		time.Sleep(3 * time.Second)
		began := time.Now()
		r.put(report(starling.MachineFetching, 0))
		time.Sleep(40 * time.Millisecond)
		r.put(report(starling.MachineStaged, 9))
		other := report(starling.MachineHealthy, 1)
		other.App = "b"
		r.put(other)
		time.Sleep(5 * time.Second)
		posts, at, _ := s.take()
		if len(posts) != 1 || len(posts[0]) != 2 || posts[0][0].State != starling.MachineStaged || at[0].Sub(began) != 40*time.Millisecond+reportOutcome {
			t.Errorf("posts %+v at %v", posts, at)
		}
	})
}

func TestAReportSaysSinceWhenTheAppIsUnhealthy(t *testing.T) {
	withReporter(t, func(r *reporter, _ *scribe) {
		put := func(state starling.MachineState, ailing bool) time.Time {
			time.Sleep(time.Second)
			m := report(state, 1)
			m.Ailing = ailing
			r.put(m)
			return r.latest()[0].UnhealthySince
		}
		first := put(starling.MachineActivating, true)
		if failed := put(starling.MachineFailed, false); first.IsZero() || !failed.Equal(first) {
			t.Errorf("ailing since %v, and then failed since %v", first, failed)
		}
		if since := put(starling.MachineHealthy, false); !since.IsZero() {
			t.Errorf("healthy, but unhealthy since %v", since)
		}
		if again := put(starling.MachineActivating, true); !again.After(first) {
			t.Errorf("ailing again since %v", again)
		}
	})
}

func TestProgressIsReportedEachSecond(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		for i := range 100 {
			r.put(report(starling.MachineFetching, i))
			time.Sleep(50 * time.Millisecond)
		}
		posts, _, _ := s.take()
		if len(posts) < 5 || len(posts) > 6 {
			t.Errorf("%d posts in five seconds", len(posts))
		}
		time.Sleep(2 * time.Second)
		posts, _, _ = s.take()
		if len(posts) != 1 || posts[0][0].ChunksDone != 99 {
			t.Errorf("the last progress: %+v", posts)
		}
		r.put(report(starling.MachineFetching, 99)) // nothing new
		time.Sleep(5 * time.Second)
		if posts, _, _ := s.take(); len(posts) != 0 {
			t.Errorf("nothing new was posted: %+v", posts)
		}
	})
}

func TestEverythingIsReportedNowAndThen(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		r.put(report(starling.MachineHealthy, 1))
		time.Sleep(4*reportRefresh + reportRefresh/2) // between two posts
		posts, _, _ := s.take()
		if len(posts) != 5 {
			t.Errorf("%d posts", len(posts))
		}
		r.drop("a")
		time.Sleep(time.Minute)
		if posts, _, _ := s.take(); len(posts) != 0 {
			t.Errorf("a dropped app was reported: %+v", posts)
		}
	})
}

func TestReportsAreRetriedWithTheNewest(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		s.fail = true
		r.put(report(starling.MachineFetching, 1))
		time.Sleep(2 * time.Minute)
		if _, _, tries := s.take(); tries < 8 || tries > 25 {
			t.Errorf("%d tries in two minutes", tries)
		}
		r.put(report(starling.MachineHealthy, 2))
		s.mu.Lock()
		s.fail = false
		s.mu.Unlock()
		time.Sleep(reportBackoffMax + time.Second)
		posts, _, _ := s.take()
		if len(posts) == 0 || posts[0][0].State != starling.MachineHealthy {
			t.Errorf("posts %+v", posts)
		}
	})
}

func TestDroppedAppIsReportedAsGoneOnce(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		m := report(starling.MachineHealthy, 1)
		m.Running, m.RunningDeployment = starling.DigestOf(nil), "d1"
		r.put(m)
		time.Sleep(time.Second)
		r.drop(m.App)
		time.Sleep(3 * reportRefresh)
		if posts, _, _ := s.take(); len(posts) != 2 || posts[0][0].RunningDeployment != "d1" || !posts[1][0].Running.IsZero() {
			t.Errorf("%+v", posts)
		}
	})
}

func TestAnAppThatFlapsIsReportedAtABoundedRate(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		for range 500 {
			for _, state := range []starling.MachineState{starling.MachineActivating, starling.MachineHealthy} {
				r.put(report(state, 1))
				time.Sleep(time.Millisecond)
			}
		}
		if posts, _, _ := s.take(); len(posts) < 9 || len(posts) > 11 {
			t.Errorf("%d posts in a second", len(posts))
		}
	})
}
