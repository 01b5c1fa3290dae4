package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// snapshotWith saves a snapshot of a founder's region once it contains the QUIC addresses of the given hosts.
func (s *site) snapshotWith(founder string, hosts ...string) string {
	s.operate(founder)
	file := filepath.Join(s.t.TempDir(), "snapshot")
	testenv.Until(s.t, time.Minute, "the snapshot has the addresses", func() bool {
		mustCLI(s.t, "operator", "snapshot", "save", file)
		for _, host := range hosts {
			if !strings.Contains(textOf(s.t, file), s.subnet+host[1:]+":7471") {
				return false
			}
		}
		return true
	})
	return file
}

// destroyAndWait kills a host's agents, and waits until their ports are free.
func (s *site) destroyAndWait(host string) {
	s.destroy(host)
	for file, cmd := range s.agents {
		if strings.HasPrefix(file, s.roots[host]+"/") {
			_, err := cmd.Process.Wait()
			s.ok(err)
		}
	}
}

func TestRegionsRestoredAtEachOthersAddresses(t *testing.T) {
	testenv.Slow(t)
	if out, _, code := cli(t, "doctor", "--role=worker"); code != 0 {
		t.Skip("a new region's first host is a worker too:\n", out)
	}
	t.Parallel()
	s := newSite(t)
	s.setUp("h1", "cluster", "init", "--role=server,cache")
	s.operate("h1")
	offline := s.etc("h1", "offline")
	s.setUp("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--new-region", "eu", "--ca-dir", offline)))
	mustCLI(t, "cluster", "save-keys", offline, "--config", s.etc("h2", "agent.hcl"))
	first, second := s.snapshotWith("h1", "h1", "h2"), s.snapshotWith("h2", "h1", "h2")
	s.destroyAndWait("h1")
	s.destroyAndWait("h2")

	s.addresses = map[string]string{"h3": "2", "h4": "1"}
	s.setUp("h3", "cluster", "init", "--role=server,cache", "--restore", offline, "--snapshot", first)
	s.setUp("h4", "cluster", "init", "--role=server,cache", "--restore", offline, "--snapshot", second)

	file := s.etc("h3", "agent.hcl")
	s.destroyAndWait("h3")
	s.ok(os.WriteFile(file, []byte(strings.ReplaceAll(textOf(t, file), s.subnet+"2:7471", s.subnet+"1:7471")), 0o600))
	s.startAgent(file)
	for host, other := range map[string]string{"h3": "eu", "h4": "main"} {
		api := s.operate(host)
		s.eventually(time.Minute, func() error {
			region, err := api.Region(t.Context(), other)
			if err == nil && !region.Seen {
				return errors.New(host + " does not reach " + other)
			}
			return err
		})
	}
}

func TestRestoreBesideAnUnidentifiedAgentNeedsForce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newSite(t)
	s.setUp("h1", "cluster", "init", "--role=server,cache")
	snapshot, offline := s.snapshotWith("h1", "h1"), s.etc("h1", "offline")
	restore := func(force string) (string, string, int) {
		return s.try("h3", "cluster", "init", "--role=server,cache", "--restore", offline, "--snapshot", snapshot, "--dry-run", force)
	}
	refuses(t, "stop the region's earlier servers")(restore("--force"))
	s.destroyAndWait("h1")
	s.addresses = map[string]string{"h2": "1"}
	s.setUp("h2", "cluster", "init", "--role=server,cache") // another cluster
	refuses(t, "--force")(restore("--force=false"))
	if out, errs, code := restore("--force"); code != 0 || !strings.Contains(out, "cannot be identified") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}
