package e2e

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRateLimitsByReload(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3})
	// One change in 1,000 s is longer than a client waits.
	for _, p := range c.w.Procs {
		editAgentFile(t, p, "server {", "server {\n  rate_limits {\n    changes = 0.001\n    burst = 2\n  }")
		mustCLI(t, "agent", "reload", "--config", p.Config)
	}
	change := func(p *devcluster.Proc) (limited bool) {
		_, err := c.client(p).ApplyApp(t.Context(), starling.App{Name: "shop"}, nil)
		e, ok := errors.AsType[*client.Error](err)
		if err != nil && !errors.Is(err, starling.ErrUnavailable) { // an election changes nothing of the count
			t.Fatal(err)
		}
		return ok && e.Status == http.StatusTooManyRequests && e.RetryAfter > 10*time.Minute
	}
	for _, p := range c.w.Procs { // the leader serves six, and counts its own two
		for i := range 3 {
			if limited := change(p); limited != (i == 2) {
				t.Errorf("change %d at %s: limited is %t", i+1, p.Name, limited)
			}
		}
	}
	p := c.w.Procs[0]
	c.awaitLog(p, "limiting a caller")
	editAgentFile(t, p, "0.001", "-1")
	refuses(t, "or 0 for no limit")(cli(t, "agent", "reload", "--config", p.Config))
	editAgentFile(t, p, "changes = -1", "changes = 0")
	if mustCLI(t, "agent", "reload", "--config", p.Config); change(p) {
		t.Error("limited without a limit")
	}
}
