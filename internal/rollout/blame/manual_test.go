package blame

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// event happens on a machine that runs release 2 with max_failed = "auto".
type event func(*app)

func crashing(times int) event { return func(a *app) { a.crash(release(2), times); a.wait(0) } }

func down(a *app) { a.Up = false; a.wait(0) }

func disk(fault starling.NodeFault) event {
	return func(a *app) { a.Disk = fault; a.wait(time.Second) }
}

func rebooted(a *app) {
	a.Up, a.Suspended = false, true
	a.wait(time.Second)
	a.Suspended = false
	a.wait(time.Second)
}

func waiting(d time.Duration) event { return func(a *app) { a.wait(d) } }

func all(events ...event) event {
	return func(a *app) {
		for _, e := range events {
			e(a)
		}
	}
}

// watched returns the verdict of a watch after an event on some machines. followed: release 3 is being staged.
func watched(machines, affected int, e event, followed bool) Verdict {
	sum := starling.RegionReport{Counts: starling.Counts{Target: machines}, Ailing: &starling.Ailing{}}
	for i := range machines {
		a := newApp(healthy(release(1)))
		a.wait(time.Hour)
		a.Machine = healthy(release(2))
		if a.wait(0); followed {
			a.Goal, a.Due = release(3), false
		}
		if a.wait(time.Minute); i < affected {
			e(a)
		}
		r := starling.MachineReport{State: starling.MachineHealthy, Ailing: !a.Up, Previous: followed && !a.Up}
		if followed || r.Ailing {
			r.State = starling.MachineStaged
		}
		a.Qualify(&r)
		sum.Counts.Due += oneIf(a.Due)
		sum.Ailing.Machines += oneIf(r.Ailing)
		sum.Stability = sum.Stability.Add(r.Stability)
	}
	evidence, _ := Release{Auto: true, Succeeded: true, Followed: followed}.Evidence(sum)
	verdict, _ := evidence.Judge(starling.Allowance{Auto: true})
	return verdict
}

// Each row is one of DESIGN.md, with an example. It holds whether or not the next deployment is waiting.
func TestManual(t *testing.T) {
	manual, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	full, readOnly, repaired := disk(starling.FaultDiskFull), disk(starling.FaultDiskReadOnly), disk("")
	for _, c := range []struct {
		row, result        string
		machines, affected int
		event              event
	}{
		{"one crash, on one of several machines", "stays", 3, 1, crashing(1)},
		{"a crash on the app's only machine, if there were none before", "reverted", 1, 1, crashing(1)},
		{"clearly more, on 5% of the machines or more; two or three crashes suffice if there were none before", "reverted", 20, 1, crashing(3)},
		{"a crash loop on fewer machines", "stays", 21, 1, crashing(30)},
		{"a tenth of the machines whose turn has come fail to start it, such as a single canary, or stay unhealthy", "reverted", 10, 1, down},
		{"fewer machines crash, fail or stay unhealthy, and the previous release's crashes explain that", "stays", 11, 1, down},
		{"it crashes or is unhealthy within its start time after a reboot", "stays", 3, 3, all(rebooted, crashing(5))},
		{"it is still unhealthy after that time", "reverted", 3, 1, all(rebooted, waiting(time.Minute))},
		{"it crashes or is unhealthy on a machine that fails its self-test", "stays", 1, 1, all(full, down, crashing(9), waiting(time.Hour))},
		{"it crashes or is unhealthy on a machine that fails its self-test", "stays", 3, 2, all(readOnly, down, crashing(9))},
		{"it crashes or is unhealthy on a machine that fails its self-test", "stays", 3, 1, all(crashing(1), full, crashing(9), down)},
		{"it recovers within its start time after that machine's repair", "stays", 3, 1, all(full, down, repaired, crashing(3))},
		{"it is still unhealthy after that time", "reverted", 3, 1, all(full, down, repaired, waiting(time.Minute))},
		{"disks fill up during the watch, on two or more machines and at least half of all", "reverted", 4, 2, full},
		{"disks fill up during the watch, on two or more machines and at least half of all", "reverted", 2, 2, full},
		{"disks fill up and it is unhealthy there, on two or more machines and over 5% of all", "reverted", 39, 2, all(full, down)},
		{"fewer disks fill up", "stays", 40, 2, all(full, down)},
		{"fewer disks fill up", "stays", 5, 2, full},
		{"fewer disks fill up", "stays", 2, 1, all(full, down)},
	} {
		if line := "| " + c.row + " | " + c.result + " |"; !strings.Contains(string(manual), line) {
			t.Errorf("DESIGN.md lacks the row %s", line)
		}
		for _, followed := range []bool{false, true} {
			if got := watched(c.machines, c.affected, c.event, followed); (got == Acceptable) != (c.result == "stays") {
				t.Errorf("%s, on %d of %d machines, followed %t: verdict %d, but it %s", c.row, c.affected, c.machines, followed, got, c.result)
			}
		}
	}
}

func TestDiskThatWasFullBeforeIsNoStrike(t *testing.T) {
	m := healthy(release(2))
	m.Disk = starling.FaultDiskFull
	a, r := newApp(m), starling.MachineReport{State: starling.MachineHealthy}
	if a.Qualify(&r); r.Stability != (starling.Stability{}) || !a.Starting() {
		t.Errorf("%+v, its requests are ignored: %t", r.Stability, a.Starting())
	}
}

func TestOnlyAutoIgnoresBrokenMachines(t *testing.T) {
	for maxFailed, want := range map[string]Finding{"0%": {}, starling.MaxFailedAuto: {starling.FaultDiskFull, true}} {
		g := release(2)
		g.Deploy.Strategy.MaxFailed = maxFailed
		if got := (Starts{DiskWorked: true}).Diagnose(Checks{Disk: starling.FaultDiskFull}, &g.Deploy); got != want {
			t.Errorf("%s: %+v, want %+v", maxFailed, got, want)
		}
		a := newApp(healthy(g))
		if disk(starling.FaultDiskFull)(a); a.Starting() != (want.Fault != "") {
			t.Errorf("%s: its requests are ignored: %t", maxFailed, a.Starting())
		}
	}
}
