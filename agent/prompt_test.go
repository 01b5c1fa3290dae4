package agent

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/bubble"
)

func TestTheHealthWindowWaitsForNoInterval(t *testing.T) {
	const window = 2500 * time.Millisecond
	spec := starling.Health{TCP: "app:80", Interval: testapp.Dur(time.Second), HealthyAfter: testapp.Dur(window), Deadline: testapp.Dur(time.Minute)}
	for _, starts := range []time.Duration{15 * time.Millisecond, 300 * time.Millisecond, 30 * time.Second} {
		bubble.Test(t, func(t *testing.T) {
			began, checks := time.Now(), 0
			err := awaitHealthy(t.Context(), spec, func(context.Context) error {
				if checks++; time.Since(began) < starts {
					return errors.New("refused")
				}
				return nil
			})
			took := time.Since(began)
			if late := took - starts - window; err != nil || late < 0 || late > min(starts/2, time.Second) || checks > 15+int(took/time.Second) {
				t.Errorf("answers after %s: healthy %s late, by %d checks: %v", starts, late, checks, err)
			}
		})
	}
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

func TestAPortWithAWaitingConnectionIsNotDeserted(t *testing.T) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	ports := []uint16{uint16(ln.Addr().(*net.TCPAddr).Port)}
	if !deserted(ports) {
		t.Error("a listener alone counts as a connection")
	}
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(errors.Join(err, ln.Close()))
	}
	if deserted(ports) {
		t.Error("a connection that is not accepted yet is overlooked")
	}
	if err := errors.Join(conn.Close(), ln.Close()); err != nil {
		t.Error(err)
	}
}
