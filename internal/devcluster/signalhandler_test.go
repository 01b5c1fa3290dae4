package devcluster

import (
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestSignalWaitsForItsHandler(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `sleep 0.2; trap "exit 0" TERM; while sleep 0.05; do :; done`)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &Proc{cmd: cmd, host: Host{OwnPIDs: true}}
	p.awaitHandler(syscall.SIGTERM, time.Minute)
	if err := p.Send(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the handler did not run: %v", err)
	}
}
