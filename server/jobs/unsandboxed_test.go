package jobs_test

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A worker that cannot keep its builds in is seen in the list of nodes and by itself, until it can.
func TestNodesTellOfWorkersWithoutASandbox(t *testing.T) {
	b := servertest.NewBench(t, "us", nil, servertest.Node("us", "w1", starling.RoleWorker), servertest.Node("us", "w2", starling.RoleWorker))
	b.Elect()
	problems := func() (all []string) {
		for _, n := range b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleWorker}) {
			d, err := b.Server.Fleet.Node(t.Context(), n.Name)
			if err != nil || d.Problem != n.Problem {
				t.Errorf("%s by itself: %q, %v; in the list: %q", n.Name, d.Problem, err, n.Problem)
			}
			all = append(all, n.Problem)
		}
		return all
	}
	ask := func(worker, why string) {
		c := servertest.ClientOf(b.Server, servertest.Node("us", worker, starling.RoleWorker))
		if _, err := c.Lease(t.Context(), rpc.LeaseRequest{Unsandboxed: why}); err != nil {
			t.Fatal(err)
		}
	}
	ask("w1", "bubblewrap is not installed on this worker")
	ask("w2", "")
	if got := problems(); len(got) != 2 || !strings.HasSuffix(got[0], "without a sandbox: bubblewrap is not installed on this worker") || got[1] != "" {
		t.Errorf("%q", got)
	}
	ask("w1", "")
	if got := problems(); len(got) != 2 || got[0] != "" {
		t.Errorf("after it was installed: %q", got)
	}
}
