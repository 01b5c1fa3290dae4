package systemd

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/starlingdeploy/starling/agent/proc"
)

// Bounds of calls to systemd.
const (
	unitJobWithin  = 10 * time.Minute // to start or stop a unit, whose own time-outs are shorter
	unitLookWithin = 10 * time.Second
)

// Bus is the machine's service manager, over D-Bus (org.freedesktop.systemd1). Each call
// has a connection of its own: there are few, and a bus that was restarted is no matter.
type Bus struct {
	Address string // of the bus, as D-Bus writes it; empty: the system's
}

// unitState is how a unit stands, in systemd's words.
type unitState struct {
	load, active, sub string
	result            string // of its last run: success, exit-code, signal, timeout, …
	status            int32  // exit status or signal of its main process
	// restarts counts those by systemd itself since somebody started the unit or reset it, and
	// invocation names the present run: 16 bytes that change with each start.
	restarts   uint32
	invocation string
	mainPID    int
	group      string // its cgroup, as a path
	sockets    bool   // systemd listens for it
}

// running reports whether its processes are there.
func (s unitState) running() bool { return s.active == "active" || s.active == "reloading" }

func (s unitState) String() string {
	text := fmt.Sprintf("%s (%s)", s.active, s.sub)
	if s.load != "loaded" {
		text += ", " + s.load
	}
	switch s.result {
	case "", "success":
	case "exit-code":
		text += fmt.Sprintf(", exit status %d", s.status)
	case "signal", "core-dump":
		text += fmt.Sprintf(", %s %d", s.result, s.status)
	default:
		text += ", " + s.result
	}
	return text
}

// connect opens a connection that ends with ctx.
func (s Bus) connect(ctx context.Context) (*dbus.Conn, error) {
	var c *dbus.Conn
	var err error
	if s.Address == "" {
		c, err = dbus.NewWithContext(ctx)
	} else {
		c, err = dbus.NewConnection(func() (*godbus.Conn, error) { return DialBus(ctx, s.Address) })
	}
	if err != nil {
		return nil, fmt.Errorf("systemd cannot be reached over D-Bus: %w: systemd_unit requires a machine that runs systemd and an agent with permission to access it", err)
	}
	return c, nil
}

func DialBus(ctx context.Context, address string) (*godbus.Conn, error) {
	c, err := godbus.Dial(address, godbus.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	if err = c.Auth([]godbus.Auth{godbus.AuthExternal(strconv.Itoa(os.Getuid()))}); err == nil {
		err = c.Hello()
	}
	if err != nil {
		_ = c.Close() // the error before says why
		return nil, err
	}
	return c, nil
}

// job has systemd "stop" or "restart" a unit, which also starts one, and returns once that is done.
func (s Bus) job(ctx context.Context, verb, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, unitJobWithin)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(); err != nil { // else systemd may not tell of jobs' ends
		return fmt.Errorf("%s %s: subscribe: %w", verb, unit, err)
	}
	result := make(chan string, 1)
	const mode = "replace" // of a job that is queued for the unit
	if verb == "stop" {
		_, err = c.StopUnitContext(ctx, unit, mode, result)
	} else {
		_, err = c.RestartUnitContext(ctx, unit, mode, result)
	}
	if err != nil {
		return fmt.Errorf("%s %s: systemd: %w", verb, unit, err)
	}
	select {
	case r := <-result:
		if r == "done" {
			return nil
		}
		state, serr := lookAt(ctx, c, unit)
		if serr != nil {
			return fmt.Errorf("%s %s: systemd: %s", verb, unit, r)
		}
		return fmt.Errorf("%s %s: systemd: %s: it is %s; see journalctl -u %s", verb, unit, r, state, unit)
	case <-ctx.Done():
		return fmt.Errorf("%s %s: %w", verb, unit, ctx.Err())
	}
}

// reset has systemd forget how often a unit has failed: the limit of starts that the release before
// has used up would keep the next one from starting, and restarts are counted from here on.
func (s Bus) reset(ctx context.Context, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, unitLookWithin)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.ResetFailedUnitContext(ctx, unit); err != nil {
		return fmt.Errorf("reset-failed %s: systemd: %w", unit, err)
	}
	return nil
}

// look returns how a unit stands.
func (s Bus) look(ctx context.Context, unit string) (unitState, error) {
	ctx, cancel := context.WithTimeout(ctx, unitLookWithin)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return unitState{}, err
	}
	defer c.Close()
	return lookAt(ctx, c, unit)
}

func lookAt(ctx context.Context, c *dbus.Conn, unit string) (unitState, error) {
	var s unitState
	props, err := c.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return s, fmt.Errorf("inspect %s: systemd: %w", unit, err)
	}
	service, err := c.GetUnitTypePropertiesContext(ctx, unit, "Service")
	if err != nil {
		return s, fmt.Errorf("inspect %s: systemd: %w", unit, err)
	}
	text := func(from map[string]any, name string) string { t, _ := from[name].(string); return t }
	s.load, s.active, s.sub = text(props, "LoadState"), text(props, "ActiveState"), text(props, "SubState")
	s.result = text(service, "Result")
	s.status, _ = service["ExecMainStatus"].(int32)
	s.restarts, _ = service["NRestarts"].(uint32) // since systemd 235
	id, _ := props["InvocationID"].([]byte)
	s.invocation = string(id)
	pid, _ := service["MainPID"].(uint32)
	s.mainPID, s.group = int(pid), text(service, "ControlGroup")
	by, _ := props["TriggeredBy"].([]string)
	s.sockets = slices.ContainsFunc(by, func(unit string) bool { return strings.HasSuffix(unit, ".socket") })
	return s, nil
}

// cgroupRoots are where a machine has the cgroups of its units: those of version 2, 1, or both.
var cgroupRoots = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"}

// pids lists the unit's processes: all of its cgroup or, where that cannot be read, its main process
// and what descends from it.
func (s unitState) pids() []int {
	for _, root := range cgroupRoots {
		if all := pidsIn(root + s.group); s.group != "" && s.group != "/" && len(all) > 0 {
			return all
		}
	}
	if s.mainPID == 0 {
		return nil
	}
	all := []int{s.mainPID}
	for i := 0; i < len(all); i++ {
		all = append(all, proc.ChildrenOf(all[i])...)
	}
	return all
}

// pidsIn lists the processes of a cgroup and of those below it.
func pidsIn(group string) []int {
	var out []int
	_ = filepath.WalkDir(group, func(path string, e fs.DirEntry, err error) error { // what cannot be read holds none that are seen
		if err != nil || e.Name() != "cgroup.procs" {
			return nil
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return nil
		}
		for line := range strings.Lines(string(b)) {
			if pid, err := strconv.Atoi(strings.TrimSpace(line)); err == nil {
				out = append(out, pid)
			}
		}
		return nil
	})
	return out
}
