package proc

import (
	"bytes"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// InitDir, in a container, holds the files of Starling's init.
const InitDir = "/dev/.starling"

// signalMain signals the first process or, if that is a launcher, the program in its container. Runtimes do not forward
// signals that they use themselves, such as SIGWINCH. It waits at most patience for a container that is still starting.
func (p *Process) signalMain(s unix.Signal, patience time.Duration) {
	for due := time.Now().Add(patience); p.launched && s != unix.SIGKILL && !p.Ended(); time.Sleep(scanPause) {
		if pid := ContainedProgram(p.Pid); pid != 0 && unix.Kill(pid, s) == nil {
			return
		}
		if time.Now().After(due) {
			break
		}
	}
	_ = unix.Kill(p.Pid, s) // if this fails, Tree.End reports the process
}

// ContainedProgram returns the host's ID of the program in a launcher's container, or 0 if it does not run.
func ContainedProgram(launcher int) int {
	depth := len(namespacePIDs(launcher))
	first := lowestChild(launcher, depth)
	command, err := os.ReadFile(File(first, "cmdline"))
	switch {
	case err != nil || len(command) == 0 && Living(first): // it is empty during exec, and after the main thread has exited
		return 0
	case bytes.HasPrefix(command, []byte(InitDir+"/")):
		return lowestChild(first, depth)
	}
	return first
}

// lowestChild returns the child with the lowest ID in the PID namespace at depth, among those that have called exec.
func lowestChild(parent, depth int) (found int) {
	lowest := math.MaxInt
	for _, child := range ChildrenOf(parent) {
		if ids := namespacePIDs(child); len(ids) > depth && ids[depth] < lowest && hasExecuted(child) {
			found, lowest = child, ids[depth]
		}
	}
	return found
}

// namespacePIDs returns a process's IDs, from the outermost PID namespace to its own. It has none after its exit.
func namespacePIDs(pid int) (ids []int) {
	status, err := os.ReadFile(File(pid, "status"))
	if err != nil {
		return nil
	}
	_, rest, _ := strings.Cut(string(status), "\nNSpid:")
	for word := range strings.FieldsSeq(rest) {
		id, err := strconv.Atoi(word)
		if err != nil { // the next line
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// hasExecuted reports whether a process has called exec since it was forked.
func hasExecuted(pid int) bool {
	const flagsField, forkNoExec = 6, 0x40 // among the fields after the name; see proc_pid_stat(5)
	stat, err := os.ReadFile(File(pid, "stat"))
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if err != nil || len(fields) <= flagsField {
		return false
	}
	flags, err := strconv.ParseUint(fields[flagsField], 10, 64)
	return err == nil && flags&forkNoExec == 0
}
