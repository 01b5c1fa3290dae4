package container

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/starlingdeploy/starling/agent/proc"
)

// Programs such as PostgreSQL refuse to start if a stale PID file names a live process or thread. So the init's threads have
// IDs from firstThreadID to below programPID, which no program gets. Earlier versions gave programs lower ones.
const (
	firstThreadID = 32
	programPID    = 64
	spareThreads  = 4

	programWait = 30 * time.Second
	programPoll = 20 * time.Millisecond
)

// initEnv bounds the number of the init's threads.
var initEnv = []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=32MiB"}

// renumberThreads executes this process again, unless its threads already have IDs from firstThreadID on.
func renumberThreads() error {
	const done = "STARLING_INIT_RENUMBERED"
	if os.Getenv(done) != "" {
		return nil
	}
	self, err := initCommand(initMount)
	if err := errors.Join(err, skipPIDsBelow(firstThreadID)); err != nil {
		return err
	}
	return syscall.Exec(self[0], append(self, os.Args[1:]...), append(os.Environ(), done+"=1"))
}

// reserveThreads leaves idle threads, so that the Go runtime creates none later.
func reserveThreads() {
	var locked, released sync.WaitGroup
	locked.Add(spareThreads)
	for range spareThreads {
		released.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	released.Wait()
}

// skipPIDsBelow uses up the process IDs below next. Setting ns_last_pid would need a capability that containers lack.
func skipPIDsBelow(next int) error {
	for range next {
		load, err := os.ReadFile("/proc/loadavg")
		if err != nil {
			return err
		}
		text := strings.TrimSpace(string(load))
		if last, err := strconv.Atoi(text[strings.LastIndexByte(text, ' ')+1:]); err != nil || last+1 >= next {
			return err
		}
		if _, err := syscall.ForkExec("", []string{""}, nil); !errors.Is(err, syscall.ENOENT) {
			return fmt.Errorf("create a process: %w", err)
		}
	}
	return nil
}

// startWithFixedPID starts a session leader, as a container's program is without an init. With a terminal, the program
// stays in the init's session, which has that, and becomes its foreground job.
func startWithFixedPID(file string, argv, env []string) (int, error) {
	reserveThreads()
	if err := skipPIDsBelow(programPID); err != nil {
		return 0, err
	}
	terminal := term.IsTerminal(0)
	return syscall.ForkExec(file, argv, &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setsid: !terminal, Foreground: terminal}})
}

// awaitProgram waits until a launcher's container runs its program, so that a health check cannot take the program's ID.
func awaitProgram(launcher int) {
	if _, err := os.Stat("/proc/thread-self/children"); err != nil { // this kernel cannot show the program
		return
	}
	for due := time.Now().Add(programWait); proc.ContainedProgram(launcher) == 0 && proc.Living(launcher) && time.Now().Before(due); {
		time.Sleep(programPoll)
	}
}
