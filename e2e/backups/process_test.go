//go:build linux

package backups

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	directoryVariable = "BACKUPS_TEST_DIRECTORY" // set inside the namespaces
	patience          = 4 * time.Minute          // for one command or condition
	pollEvery         = 500 * time.Millisecond
	clock             = "15:04:05.000"
)

// contained returns a command that is process 1 of a PID namespace, so that all its descendants end with it.
func contained(args ...string) *exec.Cmd {
	const script = `mount -t tmpfs -o mode=755 none /run && mount -t tmpfs none /dev/shm && exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--mount-proc", "sh", "-c", script, "-"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	return cmd
}

// isolate runs the test again in a network with only loopback, calls body there in an empty directory, and returns the output.
func isolate(t *testing.T, body func()) string {
	s := shell{t}
	if dir := os.Getenv(directoryVariable); dir != "" {
		s.ok(os.Chdir(dir))
		s.must(s.run("ip", "link", "set", "lo", "up"))
		body()
		return ""
	}
	dir, err := os.MkdirTemp("", "starling-backups-")
	s.ok(err)
	cmd := contained(os.Args[0], "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			cmd.Args = append(cmd.Args, "-"+f.Name+"="+f.Value.String())
		}
	})
	cmd.Env = []string{directoryVariable + "=" + dir, "HOME=" + dir, "PATH=" + os.Getenv("PATH"), "TZ=UTC"}
	cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	runtime.LockOSThread() // Pdeathsig is sent when the starting thread exits
	defer runtime.UnlockOSThread()
	log, err := os.Create(dir + "/test.log") // readable while the test runs
	s.ok(err)
	cmd.Stdout, cmd.Stderr = log, log
	err = errors.Join(cmd.Run(), log.Close())
	out := s.read(log.Name())
	t.Log(strings.ReplaceAll("\n"+out, "\n", "\n| "))
	if err != nil {
		t.Errorf("%v; the logs and the bucket are in %s", err, dir)
	} else {
		s.ok(os.RemoveAll(dir))
	}
	return out
}

// shell runs programs and edits files for a test.
type shell struct{ t *testing.T }

func (s shell) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shell) must(out string, err error) string {
	s.t.Helper()
	s.ok(err)
	return out
}

func (s shell) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Log(time.Now().Format(clock), fmt.Sprintf(format, args...))
}

func (s shell) read(file string) string {
	b, err := os.ReadFile(file)
	return s.must(string(b), err)
}

// write replaces a file atomically, because agents may be reading it.
func (s shell) write(file, text string) {
	s.ok(os.WriteFile(file+".new", []byte(text), 0o600))
	s.ok(os.Rename(file+".new", file))
}

// run returns a command's standard output.
func (s shell) run(program string, args ...string) (string, error) {
	out, _, err := s.capture(program, args...)
	return out, err
}

func (s shell) capture(program string, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err = cmd.Run(); err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, &out, &errs)
	}
	return out.String(), errs.String(), err
}

func (s shell) start(logFile string, args ...string) *exec.Cmd {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	s.ok(err)
	cmd := contained(args...)
	cmd.Stdout, cmd.Stderr = log, log
	s.ok(errors.Join(cmd.Start(), log.Close()))
	return cmd
}

func (s shell) kill(all ...*exec.Cmd) {
	for _, cmd := range all {
		s.ok(cmd.Process.Kill())
	}
	for _, cmd := range all {
		if err := cmd.Wait(); cmd.ProcessState.Exited() {
			s.t.Errorf("%v had already exited: %v", cmd.Args, err)
		}
	}
}

func (s shell) await(what string, check func() error) {
	s.t.Helper()
	deadline := time.Now().Add(patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(pollEvery)
	}
}
