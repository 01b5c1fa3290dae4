package proc

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Scope is a unit of the host's service manager for one keeper or proxy, and for all that it starts.
type Scope struct {
	App    string
	ID     string // tells the app's scopes apart
	Pid    int
	Limits starling.Limits
	Grace  time.Duration // for its processes to end; 0: the manager's default
}

// ScopeFunc moves a process into a new scope and reports whether it did. It logs its own failures.
type ScopeFunc func(Scope) bool

// scopeFile returns a file of this process's cgroup; empty if the cgroup lacks that controller.
func scopeFile(app, name string) string {
	below := cgroupOf(app)
	if below == "" {
		return ""
	}
	text, err := os.ReadFile(filepath.Join(filepath.Dir(below), name))
	if err != nil {
		return ""
	}
	return string(text)
}

// scopeLimits reports whether a file such as memory.max sets a limit in this process's cgroup.
func scopeLimits(app, name string) bool {
	value := scopeFile(app, name)
	return value != "" && !strings.HasPrefix(value, "max")
}

// scopeKills returns a function that reports whether the kernel has since killed a process of this keeper's scope
// for lack of memory. It is nil unless the scope limits memory.
func (c *Command) scopeKills(app string) func() bool {
	if !c.InScope || c.Limits.MemoryMB == 0 || !scopeLimits(app, "memory.max") {
		return nil
	}
	return newKillsIn(func() string { return scopeFile(app, "memory.events") })
}

// newKillsIn returns a function that reports whether the count of kills in memory.events has changed.
func newKillsIn(events func() string) func() bool {
	before := killedRE.FindString(events())
	return func() bool {
		now := killedRE.FindString(events())
		return now != "" && now != before
	}
}
