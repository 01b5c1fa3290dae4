package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestMachineComesBackByItself(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	g := newScalingGroup(t, "\ntls {", "\ntls {\nmachine_ttl = \"10s\"")
	token, err := g.api.CreateJoinToken(t.Context(), starling.NewJoinToken{Tags: map[string]string{"role": "web"}})
	g.ok(err)
	m := g.launch("m", t.TempDir(), 2, g.joinToken(token.Text))
	g.await("m", "is alive", isAlive)
	g.deployVersion("v1")

	g.end(g.near.Name)
	g.ok(m.cmd.Process.Signal(syscall.SIGSEGV))
	<-m.done
	if status := m.cmd.ProcessState.Sys().(syscall.WaitStatus); !status.Signaled() {
		t.Errorf("a crash has exit code %d, which units may treat as final", status.ExitStatus())
	}

	data := filepath.Join(m.dir, "data")
	g.ok(agent.EndApps(filepath.Join(data, "machine"), inprocess.LogTo(t, filepath.Join(m.dir, "end.log"))))
	g.ok(os.Remove(filepath.Join(data, "machine/apps/web/current")))
	valid := func() bool {
		_, err := pki.LoadFiles(data+"/ca.pem", data+"/machine.pem", data+"/machine-key.pem")
		return err == nil
	}
	testenv.Until(t, time.Minute, "the certificate has expired", func() bool { return !valid() })
	g.launch("m", m.dir, 2, "")
	testenv.Until(t, time.Minute, "the release is restored without a server", func() bool {
		_, err := os.Stat(filepath.Join(data, "machine/apps/web/current/version"))
		return err == nil
	})

	g.run(g.near)
	testenv.Until(t, 2*time.Minute, "it has a new certificate", valid)
	g.eventually(2*time.Minute, func() error {
		d, err := g.api.Node(t.Context(), "m")
		if err == nil && !d.Alive {
			err = errors.New("the machine has not rejoined")
		}
		return err
	})
}

func TestLateInterfaceIsNotFinalUnderSystemd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for want, env := range map[int][]string{2: {}, 1: {"INVOCATION_ID=1", "JOURNAL_STREAM=1:1"}} {
		cmd := exec.CommandContext(t.Context(), testenv.Starling(t), "agent", "--machine", "--name", "m", "--region", "r1", "--data-dir", t.TempDir(),
			"--advertise", "late0", "--servers", fmt.Sprint("127.0.0.1:", testenv.PortBlock(t)), "--join-token", "unused")
		cmd.Env = env
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want || !strings.Contains(string(out), "late0") {
			t.Errorf("with %v: %v, want exit code %d:\n%s", env, err, want, out)
		}
	}
}
