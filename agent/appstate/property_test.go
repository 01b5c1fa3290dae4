package appstate_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	seeds   = flag.Uint64("seeds", 3000, "run TestRandomEvents with the seeds from 1 to this")
	oneSeed = flag.Uint64("seed", 0, "run only this seed of TestRandomEvents, and print its trace")
)

const actionsPerSeed = 200

// TestRandomEvents plays deployments, operators' commands and faults, with a restart after any effect.
func TestRandomEvents(t *testing.T) {
	reached := map[string]int{}
	if *oneSeed != 0 {
		m := play(*oneSeed, reached)
		if t.Log("\n" + m.story()); m.violation != "" {
			t.Error(m.violation)
		}
		return
	}
	type run struct{ seed, length uint64 }
	violations := map[string][]run{}
	for i := range *seeds {
		if m := play(i+1, reached); m.violation != "" {
			violations[m.violation] = append(violations[m.violation], run{i + 1, uint64(len(m.trace))})
		}
	}
	for property, runs := range violations {
		shortest := slices.MinFunc(runs, func(a, b run) int { return cmp.Compare(a.length, b.length) })
		t.Errorf("violated in %d seeds: %s; repeat with -seed %d", len(runs), property, shortest.seed)
	}
	required := []string{"restoring", "restore failed", "start failed", "idle", "switching", "waiting for disk", "deleting", "suspended"}
	for effect := range strings.FieldsSeq("Restore Activate Stop Adopt Cancel Save Verify Download CancelDownload CheckImage Remove Purge Forget SetTimer") {
		required = append(required, "restart after appstate."+effect)
	}
	for _, name := range required {
		if reached[name] == 0 {
			t.Errorf("no seed reached %q", name)
		}
	}
}

func TestSameSeedSameEffects(t *testing.T) {
	for seed := range uint64(20) {
		if a, b := play(seed, map[string]int{}), play(seed, map[string]int{}); a.story() != b.story() {
			t.Errorf("seed %d gave two traces", seed)
		}
	}
}

func pick[T any](m *machine, from ...T) T { return from[m.rng.IntN(len(from))] }

func newMachine(seed uint64, reached map[string]int) *machine {
	return &machine{
		servers: servers{spec: starling.DeploySpec{Run: []string{"./shop"}, Targets: "role == web"}},
		rng:     rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), role: "web", reached: reached,
		files: map[starling.Digest]bool{}, lostSecrets: map[starling.Digest]bool{}, hindered: map[starling.Generation]bool{},
	}
}

func play(seed uint64, reached map[string]int) *machine {
	m := newMachine(seed, reached)
	spec := &m.servers.spec
	spec.Keep = pick(m, 1, 3)
	spec.Container, spec.Provenance = pick(m, nil, nil, new(starling.Container)), pick(m, nil, nil, new(starling.ProvenanceDemand))
	if seed%3 == 0 {
		spec.Assets = map[string]string{"/assets": "dist"}
	}
	m.servers.deploy(sound, "web")
	weighted := slices.Concat(slices.Repeat([]action{work}, pick(m, 15, 40)), slices.Repeat([]action{proceed}, 8))
	for _, a := range actions { // each seed omits some, so that the others reach deeper states
		weighted = append(weighted, slices.Repeat([]action{a}, pick(m, 0, 0, 1, 2))...)
	}
	for i := 0; i < actionsPerSeed && m.violation == ""; i++ {
		a := pick(m, weighted...)
		m.note(a.name)
		if a.do(m); a.fromServers && !m.oneIn(4) {
			m.offer(m.servers.feed())
		}
	}
	m.settle()
	return m
}

func (m *machine) note(what string) {
	if what != "" {
		m.trace = append(m.trace, what)
	}
}

type action struct {
	name        string
	fromServers bool // the machine usually learns of it at once
	do          func(*machine)
}

var work = action{do: func(m *machine) {
	if len(m.tasks) > 0 {
		m.finish(pick(m, m.tasks...))
	}
}}

var proceed = action{fromServers: true, do: func(m *machine) {
	switch s := &m.servers; {
	case !s.open:
		s.deploy(pick(m, sound, sound, sound, crashes, pick(m, sound, forged, wrongArch, badImage)), pick(m, "web", "web", "web", "web", m.role, "db"))
	case m.oneIn(5):
		s.revert()
	default:
		s.proceed()
	}
}}

var actions = []action{
	{"rollback", true, func(m *machine) {
		if s := &m.servers; len(s.releases) > 0 {
			r := pick(m, s.releases...)
			s.beginUrgently(r.Artifact, r.Deploy)
			s.goal.Held = pick(m, nil, nil, []string{"us"})
		}
	}},
	{"restart the app", true, func(m *machine) {
		if s := &m.servers; !s.open && len(s.releases) > 0 {
			s.begin(s.release().Artifact, s.release().Deploy)
			s.goal.Anew = s.goal.Deployment
		}
	}},
	{"stop or delete", true, func(m *machine) { pick(m, m.servers.stop, m.servers.delete)() }},
	{"drain or undrain", true, func(m *machine) { m.told = appstate.Standing{Drained: !m.told.Drained} }},
	{"cordon or uncordon", true, func(m *machine) { m.told = appstate.Standing{Cordoned: !m.told.Cordoned} }},
	{"outdated goal", false, func(m *machine) {
		if m.accepted != nil {
			m.offer(pick(m, m.servers.sent...))
		}
	}},
	{"retag", true, func(m *machine) { m.retag(pick(m, "web", "web", "db")) }},
	{"", false, (*machine).restart},
	{"disk changes", false, func(m *machine) {
		m.disk = pick(m, nil, nil, &appstate.Problem{Text: "full", Disk: starling.FaultDiskFull}, &appstate.Problem{Text: "read-only", Disk: starling.FaultDiskReadOnly})
	}},
	{"reboot without the release's secrets", false, (*machine).rebootWithoutSecrets},
	{"release lost", false, func(m *machine) {
		if kept := m.record.Kept(); len(kept) > 0 {
			d := pick(m, kept...)
			delete(m.files, d)
			m.owedRevert = nil
			pick(m, m.restart, func() { m.step(appstate.ReleaseLost{Artifact: d}) })()
		}
	}},
	{"staging changes", false, changeStaging},
	{"health changes", false, func(m *machine) { m.unhealthy = m.oneIn(2) }},
	{"", false, (*machine).wait},
	{"", false, func(m *machine) {
		if m.oneIn(5) {
			m.step(appstate.Panicked{Reason: "a bug"})
		}
	}},
	{"", false, (*machine).settle},
}

func (m *machine) retag(role string) {
	if role != m.role {
		m.role, m.owedRevert = role, nil
	}
	m.step(appstate.Retagged{Tags: m.node().Tags})
}

func (m *machine) rebootWithoutSecrets() {
	if m.process != nil {
		m.lostSecrets[m.process.Artifact], m.process = true, nil
		m.restart()
	}
}

func (m *machine) wait() {
	m.now = m.now.Add(time.Hour)
	m.step(appstate.Tick{})
}

// settle ends the temporary faults, lets the machine finish its work, and checks the result.
func (m *machine) settle() {
	if m.violation != "" {
		return
	}
	m.note("settle")
	defer func(before bool) { m.stable = before }(m.stable)
	m.stable, m.disk, m.unhealthy, m.told.Cordoned = true, nil, false, false
	g := m.servers.feed()
	for range 2 { // the first offer may only complete a deletion
		m.offer(g)
		m.wait()
		for i := 0; i < 40 && len(m.tasks) > 0; i++ { // a release without secrets is retried indefinitely
			m.finish(m.tasks[0])
		}
	}
	m.checkAtRest(g)
}

func (m *machine) story() string {
	var b strings.Builder
	for _, entry := range m.trace {
		switch e := entry.(type) {
		case appstate.Publish, appstate.Measure:
		case appstate.Log:
			fmt.Fprintln(&b, "    log:", e.Message, e.Args)
		case appstate.Offered:
			g := e.Goal
			fmt.Fprintf(&b, "  Offered %s: artifact %02x after %02x, %s, in wave %t, urgent %t, revert %t, deleted %t\n",
				g.Generation, g.Artifact[0], g.Previous[0], g.Deploy.Targets, inWave(g), urgent(g), g.IsRevert(), g.Deleted)
		case appstate.Activate:
			fmt.Fprintln(&b, "    Activate", e.Goal.Generation)
		case appstate.Effect:
			fmt.Fprintf(&b, "    %T\n", e)
		case appstate.Event:
			fmt.Fprintf(&b, "  %T\n", e)
		default:
			fmt.Fprintln(&b, e)
		}
	}
	return strings.ReplaceAll(b.String(), "appstate.", "")
}
