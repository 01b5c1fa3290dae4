package driver

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhatCountsAsRecovery(t *testing.T) {
	for name, c := range map[string]struct {
		condition Condition
		events    string // c: a crash, p: a check passes, f: a check fails
		noProbe   bool
		want      bool
	}{
		"passes after a crash":        {events: "cp", want: true},
		"passed only before it":       {events: "pc"},
		"fails again":                 {events: "cpf"},
		"crash loop":                  {events: "cpcp"},
		"only min_healthy_time":       {events: "cp", noProbe: true},
		"healthy, whatever its proxy": {events: "p", condition: Up},
		"given up":                    {events: "cp", condition: Ended},
	} {
		t.Run(name, func(t *testing.T) {
			server, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = server.Close() })
			var problem error
			check := &health.Checker{Spec: starling.Health{TCP: server.Addr().String(), Timeout: starling.Duration(time.Minute)}, Also: func() error { return problem }}
			if c.noProbe {
				check = health.Running(starling.Duration(time.Minute))
			}
			b := NewBoard(func() {})
			b.Set(c.condition, "")
			for _, event := range c.events {
				switch event {
				case 'c':
					b.Fall(time.Now(), time.Second, errors.New("exit status 1"))
					b.Set(c.condition, "crashed")
					continue
				case 'f':
					problem = errors.New("sick")
				}
				if err := check.Once(t.Context()); !errors.Is(err, problem) {
					t.Fatalf("the check returned %v, want %v", err, problem)
				}
			}
			if got := b.Recovers(check); got != c.want || b.Recovers(nil) {
				t.Errorf("Recovers is %v, want %v; without a check it is %v", got, c.want, b.Recovers(nil))
			}
		})
	}
}
