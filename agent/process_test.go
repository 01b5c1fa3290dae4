package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/bubble"
)

func TestHealthMustLast(t *testing.T) {
	spec := starling.Health{Interval: testapp.Dur(time.Second), Timeout: testapp.Dur(time.Second), HealthyAfter: testapp.Dur(3 * time.Second), Deadline: testapp.Dur(time.Minute)}
	sick := errors.New("not ready")
	tests := []struct {
		name  string
		probe func(since time.Duration) error
		after time.Duration // success; 0: never
	}{
		{"at once", func(time.Duration) error { return nil }, 3 * time.Second},
		{"after ten seconds", func(d time.Duration) error {
			if d < 10*time.Second {
				return sick
			}
			return nil
		}, 13 * time.Second},
		{"a relapse starts the count anew", func(d time.Duration) error {
			if d < 5*time.Second || d == 7*time.Second {
				return sick
			}
			return nil
		}, 11 * time.Second},
		{"never", func(time.Duration) error { return sick }, 0},
		{"never for long", func(d time.Duration) error {
			if d/time.Second%3 == 0 {
				return sick
			}
			return nil
		}, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				began := time.Now()
				err := awaitHealthy(t.Context(), spec, func(context.Context) error { return tt.probe(time.Since(began)) })
				took := time.Since(began)
				switch {
				case tt.after > 0 && (err != nil || took != tt.after):
					t.Errorf("healthy after %s: %v", took, err)
				case tt.after == 0 && (!errors.Is(err, sick) || took != time.Minute || !strings.Contains(err.Error(), "not healthy within 1m0s")):
					t.Errorf("gave up after %s: %v", took, err)
				}
			})
		})
	}
	bubble.Test(t, func(t *testing.T) { // a probe that the deadline cuts short is the reason only if there is no other
		for _, first := range []error{sick, context.DeadlineExceeded} {
			err := awaitHealthy(t.Context(), spec, func(ctx context.Context) error {
				if at, _ := ctx.Deadline(); first == sick && time.Until(at) > 0 {
					return sick
				}
				<-ctx.Done()
				return ctx.Err()
			})
			if !errors.Is(err, first) {
				t.Errorf("%v, want %v", err, first)
			}
		}
	})
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(5*time.Second, func() { cancel(errSuperseded) })
		if err := awaitHealthy(ctx, spec, func(context.Context) error { return sick }); !errors.Is(err, errSuperseded) {
			t.Errorf("interrupted: %v", err)
		}
	})
}

func TestHealthChecks(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
			return
		}
		status, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		if err != nil {
			status = http.StatusNotFound
		}
		w.WriteHeader(status)
		if status == http.StatusBadGateway {
			fmt.Fprint(w, strings.Repeat("a long trace\n", 1000), "address already in use")
		}
	}))
	defer srv.Close()
	addr := strings.TrimPrefix(srv.URL, "http://")
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	closed := fmt.Sprint(testapp.FreePort(t))
	env := proc.Env{"PORT": port, "CLOSED": closed, "PATH": os.Getenv("PATH")}
	tests := []struct {
		name string
		spec starling.Health
		want string // part of the error; empty: none
	}{
		{"http", starling.Health{HTTP: "http://127.0.0.1:$PORT/204"}, ""},
		{"http with braces", starling.Health{HTTP: "http://127.0.0.1:${PORT}/200"}, ""},
		{"http redirect", starling.Health{HTTP: "http://127.0.0.1:$PORT/302"}, "302"},
		{"http error", starling.Health{HTTP: "http://127.0.0.1:$PORT/503"}, "503"},
		{"http error with a long answer", starling.Health{HTTP: "http://127.0.0.1:$PORT/502"}, "address already in use"},
		{"http too slow", starling.Health{HTTP: "http://127.0.0.1:$PORT/slow", Timeout: testapp.Dur(100 * time.Millisecond)}, "deadline"},
		{"http nobody", starling.Health{HTTP: "http://127.0.0.1:$CLOSED/"}, "refused"},
		{"tcp", starling.Health{TCP: "127.0.0.1:$PORT"}, ""},
		{"tcp nobody", starling.Health{TCP: "127.0.0.1:$CLOSED"}, "refused"},
		{"exec", starling.Health{Exec: []string{"/bin/sh", "-c", "test $PORT = " + port}}, ""},
		{"exec fails", starling.Health{Exec: []string{"/bin/sh", "-c", "echo ill; false"}}, "ill"},
		{"unknown name", starling.Health{TCP: "127.0.0.1:$PROT"}, "PROT is not set on this machine; did you mean PORT?"},
	}
	for _, tt := range tests {
		if tt.spec.Timeout == 0 {
			tt.spec.Timeout = testapp.Dur(20 * time.Second)
		}
		c := checker{spec: tt.spec, dir: t.TempDir(), env: env}
		err := c.once(t.Context())
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

func TestKeptServiceOutlivesItsCrashes(t *testing.T) {
	t.Parallel()
	statuses := make(chan bool, 100)
	var s *service
	ready := make(chan struct{})
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "echo once more; exit 5"}}, out: &applog.Tail{}, log: testapp.NewLog(), kept: true,
		deploy: &starling.DeploySpec{}, changed: func() { <-ready; now, _ := s.status(); statuses <- now == up }})
	if err != nil {
		t.Fatal(err)
	}
	close(ready)
	for range 2 { // the second comes after the first pause
		if well := <-statuses; well {
			t.Error("a crashed service is up")
		}
	}
	if _, reason := s.status(); !strings.Contains(reason, "exit status 5") || !strings.Contains(reason, "once more") || !strings.Contains(reason, "after 2s") {
		t.Errorf("reason %q", reason)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.awaitUp(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("await: %v", err)
	}
	s.stop()
	s.stop()
	good, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sleep", "1000"}}, out: &applog.Tail{}, log: testapp.NewLog(), kept: true, changed: func() {}, deploy: &starling.DeploySpec{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := good.awaitUp(t.Context()); err != nil {
		t.Errorf("await: %v", err)
	}
	good.stop()
}

func TestTrialEndsWithTheProcess(t *testing.T) {
	t.Parallel()
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "exit 0"}}, out: &applog.Tail{}, log: testapp.NewLog(), changed: func() {}, deploy: &starling.DeploySpec{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.awaitTrial(t.Context()); !errors.Is(err, proc.ErrExited) {
		t.Errorf("trial: %v", err)
	}
	s.stop()
	if _, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/no/such/program"}}, out: &applog.Tail{}, log: testapp.NewLog(), changed: func() {}, deploy: &starling.DeploySpec{}}); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("start: %v", err)
	}
}

func TestEnvironment(t *testing.T) {
	n := machineNode("m1")
	n.Tags = map[string]string{"role": "web", "data-centre.1": "x"}
	g := goal(3, starling.DigestOf([]byte("a")))
	env, err := environmentOf(map[string]string{"PORT": "80", "STARLING_APP": "spoofed"}, &n, &g, "/data/apps/hello", nil)
	if err != nil {
		t.Fatal(err)
	}
	for k, want := range map[string]string{"PORT": "80", "STARLING_APP": "hello", "STARLING_TAG_ROLE": "web", "STARLING_TAG_DATA_CENTRE_1": "x",
		"STARLING_GENERATION": "1.3", "STARLING_APP_DIR": "/data/apps/hello"} {
		if env[k] != want {
			t.Errorf("%s is %q", k, env[k])
		}
	}
	if got, err := env.Expand("$PORT-${STARLING_APP}-$"); got != "80-hello-$" || err != nil {
		t.Errorf("expanded to %q, %v", got, err)
	}
}
