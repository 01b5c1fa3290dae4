package testenv

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// StartChild starts a command that receives the signal if the test process dies.
//
// Linux sends that signal when the starting thread exits, and Go ends a thread whenever a goroutine returns while locked to it.
// Children are therefore started on a thread that no other goroutine can use.
func StartChild(cmd *exec.Cmd, signal syscall.Signal) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: signal}
	started := make(chan error)
	parentThread() <- func() { started <- cmd.Start() }
	return <-started
}

var parentThread = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		for call := range calls {
			call()
		}
	}()
	return calls
})
