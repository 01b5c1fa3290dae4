package health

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
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// deafPort returns an address on loopback where connecting hangs: nobody accepts, and the
// queue of those who wait is full.
func deafPort(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port)
	for range 8 { // the kernel's queue is a little longer than it was asked for
		c, err := net.DialTimeout("tcp", addr, 100*time.Millisecond)
		if err != nil {
			return addr
		}
		t.Cleanup(func() { c.Close() })
	}
	t.Fatal("the queue never fills")
	return ""
}

// TestHealthCheckTimeouts holds that no check lasts longer than its time-out, whatever it is.
func TestHealthCheckTimeouts(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // takes connections and says nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for name, spec := range map[string]starling.Health{
		"http": {HTTP: "http://" + silent.Addr().String() + "/"},
		"exec": {Exec: []string{"/bin/sh", "-c", "echo busy; sleep 1000"}},
		"tcp":  {TCP: deafPort(t)},
	} {
		spec.Timeout = testapp.Dur(50 * time.Millisecond)
		c := Checker{Spec: spec, Dir: t.TempDir(), Env: proc.Env{"PATH": os.Getenv("PATH")}}
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience(t, 20*time.Second))
		err := c.Once(ctx)
		outer := ctx.Err()
		cancel()
		if err == nil || outer != nil {
			t.Fatalf("%s was not ended by its own timeout: %v", name, err)
		}
		if name != "exec" && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
		if name == "exec" && (!strings.Contains(err.Error(), "timed out and was killed") || !strings.Contains(err.Error(), "busy")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

var errInterrupted = errors.New("interrupted")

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
		time.AfterFunc(5*time.Second, func() { cancel(errInterrupted) })
		if err := awaitHealthy(ctx, spec, func(context.Context) error { return sick }); !errors.Is(err, errInterrupted) {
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
	closed := fmt.Sprint(testenv.FreePort(t))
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
		c := Checker{Spec: tt.spec, Dir: t.TempDir(), Env: env}
		err := c.Once(t.Context())
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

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

func TestOnlyACheckThatUsesUpItsTimeHasTimedOut(t *testing.T) {
	t.Parallel()
	for command, c := range map[string]struct {
		timeout time.Duration
		want    starling.Cause
	}{
		"exec sleep 600": {50 * time.Millisecond, starling.CauseCheckTimeout},
		"exit 1":         {time.Hour, ""},
	} {
		check := Checker{Dir: t.TempDir(), Spec: starling.Health{Exec: []string{"/bin/sh", "-c", command}, Timeout: starling.Duration(c.timeout)}}
		if err := check.Once(t.Context()); err == nil || CauseOf(err) != c.want {
			t.Errorf("%s: %v, want the cause %q", command, err, c.want)
		}
	}
}
