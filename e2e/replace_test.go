package e2e

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestReplacementsKeepTheirRolesAfterQuorumLoss(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newSite(t)
	s.threeHosts()
	for _, host := range []string{"h1", "h2", "h3"} {
		s.destroyAndWait(host)
	}
	mustCLI(t, "operator", "raft", "recover", "--config", s.etc("h3", "agent.hcl"), "--yes")
	s.startAgent(s.etc("h3", "agent.hcl"))
	s.startAgent(s.etc("h3", "machine.hcl"))
	setenv(t, "STARLING_ADDR", "https://"+s.subnet+"3:7470")
	for _, host := range []string{"h1", "h2"} {
		s.shows("cluster join", "cluster", "token", "--replace", host)
		s.roots[host] = ""
		out := s.setUp(host, "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--replace", host)))
		if !strings.Contains(out, "as server cache machine") {
			t.Fatalf("%s:\n%s", host, out)
		}
	}
}
