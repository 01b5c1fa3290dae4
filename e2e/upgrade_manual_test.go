package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// upgradeStep is a numbered step of docs/upgrade.md: whose program is exchanged, and the commands that follow each.
type upgradeStep struct {
	role     starling.Role
	commands []string
}

func upgradeSteps(t *testing.T, section string) (steps []upgradeStep) {
	t.Helper()
	b, err := os.ReadFile("../docs/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(b), "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, m := range regexp.MustCompile(`(?m)^\d\. \*\*(\w+)s\*\*|^ {8}(starling .*)`).FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			steps = append(steps, upgradeStep{role: starling.Role(strings.ToLower(m[1]))})
			continue
		}
		last := &steps[len(steps)-1]
		last.commands = append(last.commands, m[2])
	}
	return steps
}

// upgradeAsDocumented gives every process another program, in the order of a section.
func (c *cluster) upgradeAsDocumented(section, bin string, tr *traffic) {
	c.t.Helper()
	for _, step := range upgradeSteps(c.t, section) {
		procs := c.w.WithRole(step.role)
		if step.role == starling.RoleServer {
			leader, _ := c.leader()
			procs = append(slices.DeleteFunc(procs, func(p *devcluster.Proc) bool { return p == leader }), leader)
		}
		for _, p := range procs {
			c.exchange(bin, p)
			c.eventually(time.Minute, func() error { return c.isBack(p, step.commands) })
			c.more(tr)
		}
	}
	for _, p := range c.w.Procs {
		if p.Bin != bin {
			c.t.Fatalf("docs/upgrade.md, %q, leaves out %s", section, p.Name)
		}
	}
}

// isBack looks at what the manual tells to wait for.
func (c *cluster) isBack(p *devcluster.Proc, commands []string) error {
	for _, command := range commands {
		out, errs, code := cli(c.t, append(strings.Fields(command)[1:], "--addr", "http://"+c.w.Procs[0].HTTP)...)
		if code != 0 || !strings.Contains(out, p.Name) || strings.Contains(out, "healthy: false") {
			return fmt.Errorf("%s: exit %d: %s%s", command, code, out, errs)
		}
	}
	if p.Role == starling.RoleMachine && !saysHello(c.t.Context(), p) {
		return errors.New("the app does not answer on " + p.Name)
	}
	return nil
}

func saysHello(ctx context.Context, machine *devcluster.Proc) bool {
	return strings.TrimSpace(get(ctx, fmt.Sprintf("http://127.0.0.1:%d/healthz", machine.AppPort))) == "ok"
}

// keepAsking asks the example app as a balancer would, until the function that it returns is called: some machine must always answer.
func (c *cluster) keepAsking() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		machines := slices.Repeat(c.w.WithRole(starling.RoleMachine), 2) // one may return, and the next go, between two questions
		for retry.Sleep(ctx, 50*time.Millisecond) == nil {
			if !slices.ContainsFunc(machines, func(m *devcluster.Proc) bool { return saysHello(ctx, m) }) && ctx.Err() == nil {
				c.t.Error("the app answers on no machine")
				return
			}
		}
	}()
	stop = func() { cancel(); <-done }
	c.t.Cleanup(stop)
	return stop
}
