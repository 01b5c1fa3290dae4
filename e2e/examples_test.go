package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// newEngineer starts a local cluster, and returns a user whose home is a repository with a small web app.
func newEngineer(t *testing.T) *newcomer {
	n := newNewcomer(t, "bin")
	n.env = append(n.env, "PATH="+n.home+"/bin:/usr/local/bin:/usr/bin:/bin", "TERM=dumb")
	n.run(`printf '[user]\nname = T\nemail = t@starling.example\n' >.gitconfig
		git init -q -b main; echo 'Hello.' >index.html; echo ok >healthz
		printf '#!/bin/sh\nexec "%s" serve . --bind 127.0.0.1\n' "$HOME/bin/starling" >server
		printf '#!/bin/sh\necho "applied 1 migration"\n' >migrate
		printf '#!/bin/sh\n' >balancer.sh; chmod +x server migrate balancer.sh
		git add index.html healthz server migrate balancer.sh; git commit -qm 'Open the shop'; echo '*' >.git/info/exclude`, 0, "")
	dev := n.sit("cd empty; exec starling dev --empty --regions 1 --servers 1 --machines 2")
	t.Cleanup(func() { dev.press(ctrlC).end(0) })
	n.connect(dev)
	n.env = append(n.env, "STARLING_ADDR="+n.addr)
	return n
}

// writeApp writes the file of an app that is built from the user's repository.
func (n *newcomer) writeApp(file, app, blocks string) {
	n.write(file, fmt.Sprintf("app %q {\nsource { git = %q }\nbuild { command = [\"true\"] }\n%s\n}\n", app, n.home, blocks))
}

func (n *newcomer) write(file, text string) {
	cmd := n.shell("mkdir -p " + filepath.Dir(file) + "; cat >" + file)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
}

// deployUntil submits a new commit of shop, and returns its deployment's ID once that is in a phase.
func (n *newcomer) deployUntil(phase starling.Phase) string {
	id := strings.TrimSpace(n.run("echo more >>index.html; git commit -qam 'Add a line'; starling deploy shop --detach 2>/dev/null", 0, "d-"))
	testenv.Until(n.t, time.Minute, id+" is "+string(phase), func() bool {
		d, err := n.api.Deployment(n.t.Context(), id)
		return err == nil && d.Phase == phase
	})
	return id
}

const idleDeployBlock = "deploy {\nrun = [\"sleep\", \"1000\"]\ndrain = \"100ms\"\n%s\n}\n"

const yearlyJob = "job \"report\" {\nschedule = \"0 0 1 1 *\"\nrun = [\"true\"]\n}"

func TestHelpExamples(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n, id := newEngineer(t), ""
	n.run("echo key >key.pem; echo MODE=test >.env; mkdir dist; cp index.html dist; git remote add origin https://git.example/shop.git", 0, "")
	n.writeApp("blog.hcl", "blog", fmt.Sprintf(idleDeployBlock, "")+`environment "staging" {}`+"\n"+`environment "production" {}`)
	submit := func(approval bool, phase starling.Phase) {
		n.writeApp("starling.hcl", "shop", fmt.Sprintf(idleDeployBlock, fmt.Sprintf("strategy {\napproval = %t\nwaves = [\"1\", \"100%%\"]\nbake = \"10m\"\n}", approval)))
		n.run("starling app apply", 0, "")
		id = n.deployUntil(phase)
	}
	before := map[string]func(){ // by the start of the first line that needs it
		"app apply":   func() { n.writeApp("starling.hcl", "shop", fmt.Sprintf(idleDeployBlock, yearlyJob)) },
		"build":       func() { n.run("echo two >index.html; git commit -qam two; git tag v2.0", 0, "") },
		"deploy blog": func() { n.run("starling app apply blog.hcl", 0, "") },
		"why":         func() { id = n.deployUntil(starling.PhaseSucceeded) },
		"approve":     func() { submit(true, starling.PhaseAwaitingApproval) },
		"cancel":      func() { submit(true, starling.PhaseAwaitingApproval) },
		"abort":       func() { submit(false, starling.PhaseRollingOut) },
	}
	for example := range strings.SplitSeq(textOf(t, "../cmd/cli/examples.txt"), "\n\n") {
		_, line, _ := strings.Cut(example, "\n")
		for start, prepare := range before {
			if strings.HasPrefix(line, "starling "+start) {
				prepare()
				delete(before, start)
			}
		}
		if strings.Contains(line, " -t ") {
			console := n.sit("exec " + line)
			console.await(`[$#] $`)
			console.press("exit\n").end(0)
			continue
		}
		code := 0
		if strings.HasPrefix(line, "starling plan") {
			code = exitChange
		}
		n.run(strings.NewReplacer("d-k3xq7wzm2abc", id, "web-1", "r1-machine-1", "$PASSWORD", "a password").Replace(line), code, "")
	}
	if len(before) > 0 {
		t.Errorf("examples are missing: %v", before)
	}
	for _, command := range []string{"deploy", "plan", "rollback", "logs", "why", "status", "history", "secret list", "app endpoints", "app stop"} {
		testenv.Until(t, time.Minute, command+" suggests an app", func() bool { // a slow server gives no suggestion
			return strings.Contains(n.run("! starling "+command+" shpo", 0, "shpo"), "did you mean shop?")
		})
	}
}

func TestDeployOffersToApply(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newEngineer(t)
	for _, step := range []struct {
		mode, line, keys string
		code             int
		applied          string
	}{
		{"a", "deploy", "y\n", 0, "a"},
		{"a", "deploy", "", 0, "a"},
		{"b", "deploy shop", "n\n", 0, "a"},
		{"b", "deploy </dev/null", "", exitUsage, "a"},
		{"b", "deploy --no-apply </dev/null", "", 0, "a"},
		{"b", "deploy", "\n", exitUsage, "a"},
		{"b", "deploy", ctrlC, exitInterrupted, "a"},
		{"b", "deploy", "y\n", 0, "b"},
		{"c", "deploy --apply </dev/null", "", 0, "c"},
	} {
		n.writeApp("starling.hcl", "shop", fmt.Sprintf(idleDeployBlock, fmt.Sprintf("env = { MODE = %q }", step.mode)))
		s := n.sit("exec starling " + step.line + " --detach")
		if asked := s.await(`(\? \[y)|nothing was submitted|(?m)^d-\w{12}$`)[1] != ""; asked != (step.keys != "") {
			t.Fatalf("%+v:\n%s", step, s.text())
		} else if asked {
			s.press(step.keys)
		}
		s.end(step.code)
		if all, err := n.api.Deployments(t.Context(), starling.DeploymentFilter{Limit: 1}); err != nil || all[0].Spec.Deploy.Env["MODE"] != step.applied {
			t.Fatalf("%+v: the newest deployment has other settings (%v):\n%s", step, err, s.text())
		}
	}
}
