package testenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"
)

// Dev is a running `starling dev` with its machines, one node of each other role, and no app.
type Dev struct {
	Dir     string // its log is Dir + ".log"
	Address string
}

// StartDev runs a cluster until the test ends. Its files are kept if the test fails.
func StartDev(t testing.TB, binary string, machines int) Dev {
	t.Helper()
	const timeout = 4 * time.Minute
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal("starling dev:", err)
		}
	}
	root, err := os.MkdirTemp("/tmp", "starling-dev-") // containers see this path
	check(err)
	d := Dev{Dir: filepath.Join(root, "dev")}
	log, err := os.Create(d.Dir + ".log")
	check(errors.Join(err, os.Chmod(root, 0o755)))
	cmd := exec.CommandContext(t.Context(), binary, "dev", "--empty", "--regions=1", "--servers=1", "--caches=1", "--workers=1", fmt.Sprint("--machines=", machines), "--dir", d.Dir)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = log, log, timeout
	cmd.ExtraFiles = []*os.File{20: log} // lets tests check that no app inherits it
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	check(errors.Join(StartChild(cmd, syscall.SIGINT), log.Close()))
	t.Cleanup(func() {
		if err := cmd.Wait(); !errors.Is(err, context.Canceled) || t.Failed() {
			t.Fatalf("starling dev: %s; its logs are in %s", cmd.ProcessState, root)
		}
		check(os.RemoveAll(root))
	})
	addressRE := regexp.MustCompile(`export STARLING_ADDR=(\S+)\s`)
	Eventually(t, timeout, func() error {
		text, err := os.ReadFile(log.Name())
		check(err)
		match := addressRE.FindSubmatch(text)
		if match == nil {
			return fmt.Errorf("starling dev is not ready: %s", text)
		}
		d.Address = string(match[1])
		return nil
	})
	return d
}
