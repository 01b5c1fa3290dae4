package proc

import (
	"context"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSignalsDoNotFailAStart(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := unix.Gettid()
	var signalling sync.WaitGroup
	defer signalling.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	signalling.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			if err := unix.Tgkill(unix.Getpid(), thread, unix.SIGURG); err != nil {
				t.Error(err)
			}
		}
	})
	cmd := exec.Command("true")
	slow := &Entrance{Keeper: []string{"/bin/sh", "-c", "sleep 0.1; printf x >&3; head -c 1 <&3; sleep 0.1"}}
	if err := startEntered(cmd, slow, enterOptions{}, func(int) {}); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
