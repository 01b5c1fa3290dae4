package switching

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// event is something that happens to an app while clients use it.
type event struct {
	name    string
	serving string // the release that must serve afterwards
	run     func(t *testing.T, s *scene)
}

// scene is what an event acts on.
type scene struct {
	*machine
	app  string
	load *visitors.Crowd
}

// events run in this order, beginning with release v1.
var events = []event{
	{"update", "v2", func(t *testing.T, s *scene) {
		s.await(t, s.submit(t, s.app, "v2"), starling.PhaseSucceeded)
	}},
	{"bad update", "v2", func(t *testing.T, s *scene) {
		s.await(t, s.submit(t, s.app, "bad"), starling.PhaseFailed)
		if !s.hasStarted("bad") {
			t.Error("the bad release never started")
		}
		failed := time.Now()
		testenv.Until(t, 90*time.Second, "v2 serves again", func() bool { return s.answeredBy("v2", failed) })
	}},
	{"rollback", "v1", func(t *testing.T, s *scene) {
		d, err := s.api.Rollback(t.Context(), s.app, 0, "")
		must(t, err)
		s.await(t, d, starling.PhaseSucceeded)
	}},
	{"kill at start", "v3", func(t *testing.T, s *scene) {
		d := s.submit(t, s.app, "v3")
		testenv.Until(t, 90*time.Second, "v3 starts", func() bool { return s.hasStarted("v3") })
		s.killAgent(t)
		s.await(t, d, starling.PhaseSucceeded)
	}},
	{"kill at first answer", "v4", func(t *testing.T, s *scene) {
		d := s.submit(t, s.app, "v4")
		testenv.Until(t, 90*time.Second, "v4 answers a client", func() bool { return s.answeredBy("v4", time.Time{}) })
		s.killAgent(t)
		s.await(t, d, starling.PhaseSucceeded)
	}},
}

func runEvents(t *testing.T, c *testCase, m *machine) {
	m.apply(t, c.appFile(m))
	m.await(t, m.submit(t, c.name(), "v1"), starling.PhaseSucceeded)
	link := startRelay(t, m.address())
	var confirmed []string
	for _, e := range events {
		requests := play(t, e, &scene{m, c.name(), startLoad(t, c.server.newCaller, link)})
		r := summarize(requests)
		c.results = append(c.results, r)
		t.Logf("%s: %s", e.name, r)
		// A database closes its clients' connections when it stops, which no proxy can hide.
		if c.method == proxy && (r.failedNew > 0 || r.failedKept > 0 && !c.server.database) {
			t.Errorf("%s: requests failed behind the proxy", e.name)
		}
		for _, r := range requests {
			if r.Err == nil {
				confirmed = append(confirmed, r.ID)
			}
		}
	}
	if c.server.database {
		missing, err := missingWrites(m.address(), confirmed)
		must(t, err)
		t.Logf("%d writes were confirmed", len(confirmed))
		if len(missing) > 0 {
			t.Errorf("%d confirmed writes are lost", len(missing))
		}
	}
}

// play runs an event under load, checks which release serves afterwards, and returns all requests.
func play(t *testing.T, e event, s *scene) []visitors.Request {
	defer s.load.Stop()
	const requestsBefore, requestsAfter = 2 * clients, 5 * clients
	testenv.Until(t, 90*time.Second, "the clients have begun", func() bool { return len(s.load.Since(time.Time{})) >= requestsBefore })
	e.run(t, s)
	ended := time.Now()
	testenv.Until(t, 90*time.Second, "the clients have sent more requests", func() bool { return len(s.load.Since(ended)) >= requestsAfter })
	requests := s.load.Stop()
	for _, r := range s.load.Since(ended) {
		if r.Err != nil || r.Release != e.serving {
			t.Errorf("after the %s, a request at %s got %q, %v; want %s", e.name, r.Began.Format(clock), r.Release, r.Err, e.serving)
			break
		}
	}
	return requests
}
