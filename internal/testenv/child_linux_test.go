package testenv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// The main thread never exits, so the test must not run on it.
func init() { runtime.LockOSThread() }

func TestChildSurvivesTheCallingThread(t *testing.T) {
	cmd := exec.Command("cat")
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var thread int
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		thread = syscall.Gettid()
		started <- StartChild(cmd, syscall.SIGKILL)
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	Eventually(t, time.Minute, func() error {
		if _, err := os.Stat(fmt.Sprint("/proc/self/task/", thread)); !errors.Is(err, fs.ErrNotExist) {
			return errors.New("the thread has not exited")
		}
		return nil
	})
	if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
		t.Fatal("the child did not run to its end:", err)
	}
}
