package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// askedAt is the replacement that sends a command of the manual to a server.
func askedAt(p *devcluster.Proc, with ...string) []string {
	return append(with, "starling ", "starling --addr=http://"+p.HTTP+" ")
}

// repeat executes a command of the manual until it succeeds and prints what a pattern matches.
func (c *cluster) repeat(m *manual, command, pattern string, with ...string) (out string) {
	c.t.Helper()
	want := regexp.MustCompile(pattern)
	c.eventually(3*time.Minute, func() error {
		printed, errs, code := m.try(command, with...)
		if out = printed; code != 0 || !want.MatchString(out) {
			return fmt.Errorf("%s: exit %d, want %q:\n%s%s", command, code, pattern, out, errs)
		}
		return nil
	})
	return out
}

// A dead server and a dead cache are replaced, and another server leaves.
func TestManualReplacesServerAndCache(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const peers, forceLeave = "starling operator raft list-peers", "starling server force-leave s3"
	m := readManual(t, "Grow, shrink, replace")
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1})
	stays, leaves, dead, cache := c.w.Named("r1-server-1"), c.w.Named("r1-server-2"), c.w.Named("r1-server-3"), c.w.Named("r1-cache-1")
	gone := func(p *devcluster.Proc) {
		c.eventually(time.Minute, func() error {
			if out := c.repeat(m, peers, stays.Name, askedAt(stays)...); strings.Contains(out, p.Name) {
				return fmt.Errorf("%s is still a peer:\n%s", p.Name, out)
			}
			return nil
		})
	}
	c.repeat(m, "starling operator autopilot health", "healthy: true; 1 more may fail", askedAt(stays)...)
	c.lose(dead)
	c.kill(cache)
	fresh, err := c.w.AddServer("r1", "r1-new-1")
	if err != nil {
		t.Fatal(err)
	}
	c.again(fresh)
	c.repeat(m, peers, fresh.Name+" .*true", askedAt(stays)...)
	c.repeat(m, forceLeave, "", askedAt(stays, "s3", dead.Name)...)
	gone(dead)
	c.repeat(m, "starling operator autopilot health", "healthy: true; 1 more may fail", askedAt(stays)...)

	c.repeat(m, forceLeave, "", askedAt(stays, "s3", cache.Name)...)
	if err := os.RemoveAll(filepath.Join(filepath.Dir(cache.Config), "data")); err != nil {
		t.Fatal(err)
	}
	c.again(cache)
	c.apply(c.client(stays), starling.App{Name: "hello"})
	files := filepath.Dir(testenv.WriteFile(t, "version", "one"))
	c.eventually(time.Minute, func() error {
		if _, errs, code := cli(t, "artifact", "push", files, "--app", "hello", "--addr", "http://"+stays.HTTP); code != 0 {
			return fmt.Errorf("the new cache takes nothing: %s", errs)
		}
		return nil
	})

	m.run("starling server leave --addr https://s5.example:7470", "https://s5.example:7470", "http://"+leaves.HTTP)
	c.w.Forget(leaves)
	gone(leaves)
}

// A region's apps are taken over, and given back when it has returned.
func TestManualTakesOverAndGivesBack(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const show = "starling region show us-east --addr https://s1.us-east.example:7470"
	m := readManualOf(t, "backup.md", "A region is lost")
	c := asProcesses(t, devcluster.Size{Regions: 2, Servers: 1})
	east, west := c.w.Named("r1-server-1"), c.w.Named("r2-server-1")
	names := []string{"https://s1.us-east.example:7470", "http://" + east.HTTP, "us-east", "r1", "eu-west", "r2"}
	home := func(want string, servers ...*devcluster.Proc) {
		for _, p := range servers {
			c.eventually(time.Minute, func() error {
				r, err := c.client(p).Region(t.Context(), want)
				if err == nil && len(r.Apps) != 1 {
					err = fmt.Errorf("%s says that %s has the apps %v", p.Name, want, r.Apps)
				}
				return err
			})
		}
	}
	c.apply(c.apis["r1"], starling.App{Name: "hello"})
	home("r1", west)
	c.kill(east)
	c.repeat(m, "starling region list", "SEEN", askedAt(west)...)
	c.repeat(m, "starling region takeover us-east", "r2", askedAt(west, names...)...)
	home("r2", west)
	c.again(east)
	home("r2", east)
	c.repeat(m, show, "r2", names...)
	c.repeat(m, "starling region takeover eu-west --force --addr https://s1.us-east.example:7470", "r1", names...)
	home("r1", east, west)
}

// The packages' examples are good, and the server's stays so with each setting that docs/operate.md and docs/backup.md show.
func TestManualsSettingsFitTheExamples(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		b, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	server := read("packaging/server.hcl")
	files := []string{server, read("packaging/cache.hcl"), read("packaging/worker.hcl")}
	// Now with the settings that are commented out.
	off := regexp.MustCompile(`# (\w+ = )`)
	for _, file := range files {
		files = append(files, off.ReplaceAllString(file, "$1"))
	}
	blocks := regexp.MustCompile(`(?s)\n    (server \{\n.*?)\n    \}`).FindAllStringSubmatch(read("docs/operate.md")+read("docs/backup.md"), -1)
	if len(blocks) == 0 {
		t.Error("the manual shows no settings")
	}
	for _, block := range blocks {
		files = append(files, strings.Replace(off.ReplaceAllString(server, "$1"), "server {", block[1], 1))
	}
	for _, file := range files {
		cfg, err := node.Load([]string{testenv.WriteFile(t, "agent.hcl", file)})
		if err == nil {
			cfg.Name = "host"
			err = cfg.Finish()
		}
		if err != nil {
			t.Errorf("%v:\n%s", err, file)
		}
	}
}
