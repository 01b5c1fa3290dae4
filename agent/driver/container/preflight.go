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
	"regexp"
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

var runtimeWarningRE = regexp.MustCompile(`(?m)^time="[^"]*" level=warning .*\n`)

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
	argv := slices.Concat(c.launch(proc.Command{}, o).Launcher.Argv, []string{program}, c.otherPrograms(d, searchPath))
	// It is not interrupted, because a runtime that is killed during the start leaves a process that waits forever.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), preflightTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.WaitDelay = proc.HideEnv([]string{"PATH=" + searchPath}), time.Minute
	out, err := cmd.CombinedOutput()
	switch text := strings.TrimPrefix(strings.TrimSpace(runtimeWarningRE.ReplaceAllString(string(out), "")), "starling: "); {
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

// otherPrograms returns the programs of hooks and checks that the image must have, each followed by the setting that names it.
func (c *Container) otherPrograms(d *starling.DeploySpec, searchPath string) (pairs []string) {
	require := func(argv []string, setting string) {
		if len(argv) > 0 && c.inImage(argv[0], searchPath) {
			pairs = append(pairs, argv[0], setting)
		}
	}
	require(d.Hooks.Pre, "hooks.pre")
	require(d.Hooks.Post, "hooks.post")
	require(d.Hooks.Deregister, "hooks.deregister")
	require(d.Hooks.Register, "hooks.register")
	if h := d.Health; h != nil && len(h.Exec) > 0 && !strings.Contains(h.Exec[0], "/") {
		require(h.Exec, "health.exec: use another check, or the full path if the entrypoint installs it")
	}
	return pairs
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
	kept := slices.AppendSeq(append(c.order.unnamed(), c.order.DataDir, c.order.DataMount), maps.Keys(c.order.Volumes))
	return slices.ContainsFunc(kept, func(dir string) bool { return isWithin(name, dir) })
}

// LoadProgram is process 1 of a preflight container. It executes args[0] as a traced child, which stops before its first instruction.
// It may be empty. The remaining arguments are from otherPrograms.
func LoadProgram(args []string) error {
	if len(args)%2 != 1 {
		return errors.New("check a container: invalid arguments")
	}
	if err := os.Setenv("PATH", proc.ValueOf(proc.LaunchedEnv(), "PATH")); err != nil {
		return err
	}
	for pair := range slices.Chunk(args[1:], 2) {
		if _, err := exec.LookPath(pair[0]); err != nil && !errors.Is(err, exec.ErrDot) {
			return fmt.Errorf("it has no executable %q for %s", pair[0], pair[1])
		}
	}
	if args[0] == "" {
		return nil
	}
	file, err := exec.LookPath(args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return fmt.Errorf("%w; correct the image, deploy.run or container.entrypoint", err)
	}
	runtime.LockOSThread() // the child would continue if its tracing thread exited
	pid, err := syscall.ForkExec(file, args[:1], &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Ptrace: true}})
	switch {
	case err == nil:
		return unix.Kill(pid, unix.SIGKILL)
	case errors.Is(err, unix.EPERM): // the host forbids tracing
		return nil
	}
	return explainStart(file, err)
}
