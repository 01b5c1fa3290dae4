package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxGitOutputBytes = 8 << 10 // kept of what one git command prints
	maxSaidBytes      = 800     // of which a reason gives
	gitGrace          = 2 * time.Second
	saidSeparator     = "; " // between the lines of what git said
)

// gitError is a git command that failed, with the end of what it said.
type gitError struct {
	what string
	said string
	err  error

	transient bool
}

func (e *gitError) Error() string {
	if e.said == "" {
		return fmt.Sprintf("git %s: %v", e.what, e.err)
	}
	return fmt.Sprintf("git %s: %s", e.what, e.said)
}

func (e *gitError) Unwrap() error { return e.err }

func (e *gitError) Is(target error) bool { return e.transient && target == errHostDown }

// gitCall says how to run git.
type gitCall struct {
	repo   string    // the git directory; empty: none
	dir    string    // to run in; empty: repo
	url    string    // of the far side, which the worker's own access is for; empty: there is none
	env    []string  // beside what every git has
	input  io.Reader // or nil
	output io.Writer // nil: the last bytes are returned

	settings []gitSetting
}

// run runs git in a repository and returns the last bytes of what it printed.
func (g *git) run(ctx context.Context, repo string, extraEnv []string, args ...string) (string, error) {
	return g.call(ctx, gitCall{repo: repo, env: extraEnv}, args...)
}

// execute runs git. When ctx ends git is asked to stop, so that it removes its lock files, and
// soon killed.
func (g *git) execute(ctx context.Context, c gitCall, args ...string) (string, error) {
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	caller := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	all := args
	if c.repo != "" {
		all = append([]string{"--git-dir=" + c.repo}, args...)
	}
	cmd := exec.CommandContext(ctx, g.program, all...)
	cmd.Env = withSettings(append(g.environment(c.url != ""), c.env...), c.settings)
	cmd.Dir = cmp.Or(c.dir, c.repo)
	cmd.Stdin = c.input
	var stdout, stderr lastBytes
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if c.output != nil {
		cmd.Stdout = c.output
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = gitGrace
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], errors.Join(context.Cause(ctx), err))
	}
	var watchers sync.WaitGroup // they end with the command
	if args[0] == "fetch" || args[0] == "ls-remote" {
		watchers.Go(func() {
			if g.waitForStall(ctx, c, cmd.Process.Pid) {
				cancel(errStalled)
			}
		})
	}
	watchers.Go(func() {
		for retry.Sleep(ctx, time.Second) == nil {
			if err := checkFree(cmd.Dir, g.minFree); err != nil {
				cancel(err)
				return
			}
		}
	})
	err := cmd.Wait()
	stopped := ctx.Err() != nil
	if stopped { // its helpers, should they have missed the signal
		if kerr := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); kerr != nil && !errors.Is(kerr, syscall.ESRCH) {
			err = errors.Join(err, kerr)
		}
		err = errors.Join(context.Cause(ctx), err)
	}
	cancel(nil)
	watchers.Wait()
	if errors.Is(err, errStalled) {
		return "", &gitError{what: args[0], err: errStalled, transient: true}
	}
	if err != nil {
		usesHost := c.url != "" && (!isOnDisk(c.url) || args[0] == "lfs") // .lfsconfig can name a host
		transient := usesHost && !stopped && g.isOutage(caller, stderr.String())
		return "", &gitError{what: args[0], said: tidy(mask(stderr.String(), c.url)), err: err, transient: transient}
	}
	return stdout.String(), nil
}

// tidy makes git's words fit for a reason: few lines.
func tidy(said string) string {
	var lines []string
	for l := range strings.SplitSeq(said, "\n") {
		l = strings.TrimRight(l, "\r") // ssh ends its lines so
		if l = strings.TrimSpace(l[strings.LastIndexByte(l, '\r')+1:]); l != "" {
			lines = append(lines, l)
		}
	}
	return starling.Clip(strings.Join(lines[max(0, len(lines)-6):], saidSeparator), maxSaidBytes)
}

// lastBytes is a writer that keeps the last maxGitOutputBytes.
type lastBytes struct{ b bytes.Buffer }

func (w *lastBytes) Write(p []byte) (int, error) {
	w.b.Write(p)
	if over := w.b.Len() - maxGitOutputBytes; over > 0 {
		w.b.Next(over)
	}
	return len(p), nil
}

func (w *lastBytes) String() string { return w.b.String() }

// diskLowError says that the worker itself is short of disk.
type diskLowError struct{ free, floor int64 }

func (e *diskLowError) Error() string {
	return fmt.Sprintf("the worker's disk is nearly full: %d MB free, %d MB must stay free", e.free>>20, e.floor>>20)
}

// checkFree returns a *diskLowError if the file system of dir has less than floor bytes free.
func checkFree(dir string, floor int64) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	if free := int64(st.Bavail) * st.Bsize; free < floor {
		return &diskLowError{free, floor}
	}
	return nil
}
