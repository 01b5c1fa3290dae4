package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// PreflightArg, after the keeper's arguments, makes the program call LoadProgram with the rest.
const PreflightArg = "--preflight"

const preflightTimeout = 2 * time.Minute

// Preflight starts a container in which the kernel loads a process's program, and returns why that fails.
// It runs no instruction of the image, and changes no data. searchPath is the process's PATH.
func (c *Container) Preflight(ctx context.Context, d *starling.DeploySpec, searchPath string) error {
	if err := cmp.Or(ctx.Err(), c.CheckCommand(d)); err != nil {
		return err
	}
	program := c.argv(d.Run)[0]
	if !c.inImage(program, searchPath) {
		program = ""
	}
	o := c.order
	o.Init, o.Preflight, o.Secrets = true, true, ""
	if c.isKept(o.WorkDir) { // the runtime would create it
		o.WorkDir = "/"
	}
	argv := append(c.launch(proc.Command{}, o).Launcher.Argv, program)
	// It is not interrupted, because a runtime that is killed during the start leaves a process that waits forever.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), preflightTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.WaitDelay = proc.HideEnv([]string{"PATH=" + searchPath}), time.Minute
	out, err := cmd.CombinedOutput()
	switch text := strings.TrimPrefix(strings.TrimSpace(string(out)), "starling: "); {
	case err == nil:
		return nil
	case strings.Contains(text, unix.ENOSPC.Error()):
		err = unix.ENOSPC
	case strings.Contains(text, unix.EDQUOT.Error()):
		err = unix.EDQUOT
	case text != "":
		err = errors.New(text)
	}
	return fmt.Errorf("the image cannot start: %w", cmp.Or(ctx.Err(), err))
}

// inImage reports whether a program must come from the image. A hook could create one in a kept directory.
func (c *Container) inImage(program, searchPath string) bool {
	places := []string{program}
	if !strings.Contains(program, "/") {
		places = filepath.SplitList(searchPath)
	}
	return len(places) > 0 && !strings.Contains(program, "$") && !slices.ContainsFunc(places, c.isKept)
}

// isKept reports whether a path in the container is in the data directory or a volume.
func (c *Container) isKept(name string) bool {
	if !filepath.IsAbs(name) {
		name = filepath.Join(c.order.WorkDir, name)
	}
	kept := slices.AppendSeq([]string{c.order.DataDir, c.order.DataMount}, maps.Keys(c.order.Volumes))
	return slices.ContainsFunc(kept, func(dir string) bool { return dir != "" && strings.HasPrefix(name+"/", dir+"/") })
}

// LoadProgram is process 1 of a preflight container. It executes args[0] as a traced child, which stops before its first instruction.
func LoadProgram(args []string) error {
	if len(args) == 0 || args[0] == "" {
		return nil
	}
	if err := os.Setenv("PATH", proc.ValueOf(proc.LaunchedEnv(), "PATH")); err != nil {
		return err
	}
	file, err := exec.LookPath(args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return fmt.Errorf("%w; correct the image, deploy.run or container.entrypoint", err)
	}
	runtime.LockOSThread() // the child would continue if its tracing thread exited
	pid, err := syscall.ForkExec(file, args, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Ptrace: true}})
	switch {
	case err == nil:
		return unix.Kill(pid, unix.SIGKILL)
	case errors.Is(err, unix.EPERM): // the host forbids tracing
		return nil
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("the interpreter of %s is missing: check its #! line and line endings, or the C library that it was built for", file)
	case errors.Is(err, unix.ENOEXEC):
		return fmt.Errorf("%s has no #! line, or is built for another architecture", file)
	}
	return fmt.Errorf("execute %s: %w", file, err)
}
