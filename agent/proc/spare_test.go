package proc

import (
	"context"
	"errors"
	"os/exec"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestEndingAnAppsTreesSparesALaterOne(t *testing.T) {
	testenv.Integration(t)
	app := t.TempDir()
	start := func() *exec.Cmd {
		cmd := exec.CommandContext(context.Background(), "sleep", "1000")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		(&Tree{App: app, TreeID: NewTree(app)}).mark(cmd.Process.Pid)
		return cmd
	}
	orphan := start()
	var later *exec.Cmd
	bubble.Test(t, func(t *testing.T) {
		var ending sync.WaitGroup
		ending.Go(func() {
			// SIGCONT stands for a stop signal that is ignored. On virtual time the wait for the exit may expire.
			found, err := (&Tree{App: app}).End(unix.SIGCONT, 2*time.Second)
			t.Log(found, err)
		})
		time.Sleep(time.Second)
		later = start()
		ending.Wait()
	})
	if err := errors.Join(later.Process.Signal(unix.SIGTERM), orphan.Wait(), later.Wait()); err == nil || err.Error() != "signal: killed\nsignal: terminated" {
		t.Errorf("the orphan and the later tree ended with: %v", err)
	}
}
