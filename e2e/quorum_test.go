package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Two of three servers are gone: the one that is left says in words what it last knew, that
// nobody leads and how many are needed, and the commands exit as usual.
func TestWhyWithoutAQuorum(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3})
	leader, _ := c.leader()
	api := c.client(leader)
	app := starling.App{Name: "a", Source: starling.SourceSpec{Git: "https://git.example/x.git"},
		Build: &starling.BuildSpec{Command: []string{"make"}}, Deploy: starling.DeploySpec{Targets: "role == nobody"}}
	app.SetDefaults()
	c.apply(api, app)
	d, err := api.Submit(t.Context(), starling.Submission{App: "a", SHA: strings.Repeat("ab", 20)})
	if err != nil {
		t.Fatal(err)
	}
	servers := c.w.WithRole(starling.RoleServer)
	left := servers[slices.IndexFunc(servers, func(p *devcluster.Proc) bool { return p != leader })]
	c.eventually(30*time.Second, func() error {
		_, err := c.client(left).Stale().Deployment(t.Context(), d.ID)
		return err
	})
	for _, s := range servers {
		if s != left {
			c.kill(s)
		}
	}
	c.eventually(time.Minute, func() error { // gossip has to notice
		why, err := c.client(left).Why(t.Context(), d.ID, "", "")
		if err == nil && !strings.Contains(fmt.Sprint(why.Answer), "alive: 1 of 3") {
			err = fmt.Errorf("it says %+v", why.Answer)
		}
		return err
	})
	var why, status string
	var unknown error
	var asked sync.WaitGroup // each waits as long as an election may take
	asked.Go(func() { why = cliText(t, "why", d.ID, "--addr", "http://"+left.HTTP) })
	asked.Go(func() { status = cliText(t, "status", d.ID, "--addr", "http://"+left.HTTP) })
	asked.Go(func() { _, unknown = c.client(left).Why(t.Context(), "d-none", "", "") })
	asked.Wait()
	for _, want := range []string{
		d.ID + " of a is queued for ", "It had been queued since ", " when server " + left.Name + " in region r1 last received an update",
		"Region r1 has had no leader since ", "servers alive: 1 of 3, and 2 are needed",
	} {
		if !strings.Contains(why, want) {
			t.Errorf("no %q in:\n%s", want, why)
		}
	}
	if !strings.Contains(status, d.ID+" queued in ") {
		t.Errorf("status: %s", status)
	}
	if unknown == nil || !strings.Contains(unknown.Error(), "is unknown to this server, and region r1 has no leader to query") {
		t.Errorf("of what it does not know: %v", unknown)
	}
	t.Log(why)
}

// cliText runs a command that must succeed, on any goroutine.
func cliText(t *testing.T, args ...string) string {
	out, errs, code := cli(t, args...)
	if code != 0 {
		t.Errorf("starling %s: exit %d: %s", strings.Join(args, " "), code, errs)
	}
	return out
}
