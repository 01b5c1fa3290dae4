package proc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// A bug in what takes a child's output neither ends the agent nor stops the child at its next line.
func TestFaultInOutput(t *testing.T) {
	t.Parallel()
	p, err := Start(Command{Argv: []string{"/bin/sh", "-c", "yes | head -c 1000000"}, Dir: t.TempDir(), Out: panicWriter{}, Log: testapp.NewLog()})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-p.Done:
	case <-time.After(testenv.Patience(t, 20*time.Second)):
		t.Fatal("it waits for its output to be taken")
	}
	if p.Err != nil {
		t.Error(p.Err)
	}
}

type panicWriter struct{}

func (panicWriter) Write([]byte) (int, error) { panic("trapped") }

func TestProcessTakesItsGroupAlong(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for _, how := range []string{"stay", "leave"} {
		var out applog.Tail
		p, err := Start(Command{Argv: []string{testapp.Exe(t), "helper-family", how}, Out: &out})
		if err != nil {
			t.Fatal(err)
		}
		var child int
		testenv.Until(t, 30*time.Second, "the child is named", func() bool {
			_, pid, _ := strings.Cut(out.Excerpt().Text, "child ") // a warning about GODEBUG may come first
			n, _ := fmt.Sscan(pid, &child)
			return n == 1
		})
		if how == "stay" {
			if err := p.Stop(unix.SIGTERM, 5*time.Second); err != nil {
				t.Error(err)
			}
		}
		select {
		case <-p.Done:
		case <-time.After(testenv.Patience(t, 10*time.Second)):
			t.Fatal("the process does not end")
		}
		// Killed, it is a zombie of whoever adopts it, or gone.
		testenv.Until(t, 30*time.Second, "the child is gone", func() bool { return !testapp.Alive(child) })
	}
}

// TestAppsHaveTheUsualTimers though the agent's own may be late.
func TestAppsHaveTheUsualTimers(t *testing.T) {
	t.Parallel()
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		err := os.WriteFile(filepath.Join("/proc", thread.Name(), "timerslack_ns"), []byte("1000000"), 0)
		if errors.Is(err, os.ErrPermission) {
			t.Skip("needs root")
		} else if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
	var out applog.Tail
	p, err := Start(Command{Argv: []string{"cat", "/proc/self/timerslack_ns"}, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	<-p.Done
	if got := strings.TrimSpace(out.Excerpt().Text); got != "50000" {
		t.Errorf("an app's timers may be late by %s ns", got)
	}
}

func TestDeafProcessIsKilled(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "mode"), []byte("deaf"), 0o600); err != nil {
		t.Fatal(err)
	}
	port := testenv.FreePort(t)
	p, err := Start(Command{Argv: []string{testapp.Exe(t), "helper-serve"}, Dir: dir, Env: []string{fmt.Sprintf("PORT=%d", port)}, Out: &applog.Tail{}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 30*time.Second, "it listens", func() bool {
		c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	began := time.Now()
	if err := p.Stop(unix.SIGTERM, 150*time.Millisecond); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took < 150*time.Millisecond || took > 5*time.Second {
		t.Errorf("stopped after %s", took)
	}
	if p.Err == nil || !strings.Contains(p.Err.Error(), "killed") {
		t.Errorf("it ended with %v", p.Err)
	}
	if err := p.Stop(unix.SIGKILL, 0); err != nil { // nobody is there any more: no harm
		t.Error(err)
	}
}

func TestOrphansAreKilled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(env ...string) *Process {
		p, err := Start(Command{Argv: []string{"/bin/sleep", "1000"}, Env: env, Out: &applog.Tail{}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := p.Stop(unix.SIGKILL, 0); err != nil {
				t.Error(err)
			}
		})
		return p
	}
	orphan := start("A=b", EnvAppDir+"="+dir)
	other := start(EnvAppDir + "=" + dir + "2")
	all := Tree{App: dir}
	n, err := all.End(unix.SIGTERM, 10*time.Second)
	if err != nil || n != 1 {
		t.Errorf("killed %d: %v", n, err)
	}
	<-orphan.Done
	if !testapp.Alive(other.Pid) {
		t.Error("another app's process was killed")
	}
}

func TestRunToEnd(t *testing.T) {
	t.Parallel()
	if err := RunToEnd(t.Context(), "check", Command{Argv: []string{"/bin/true"}}, nil); err != nil {
		t.Error(err)
	}
	err := RunToEnd(t.Context(), "check", Command{Argv: []string{"/bin/sh", "-c", "echo no room >&2; exit 4"}}, nil)
	if err == nil || !strings.Contains(err.Error(), "exit status 4") || !strings.Contains(err.Error(), "no room") {
		t.Errorf("got %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	err = RunToEnd(ctx, "check", Command{Argv: []string{"/bin/sh", "-c", "sleep 100 & wait"}}, nil)
	if err == nil || !strings.Contains(err.Error(), "timed out and was killed") {
		t.Errorf("got %v", err)
	}
	if err := RunToEnd(t.Context(), "check", Command{}, nil); err == nil {
		t.Error("an empty command ran")
	}
}
