package raftfsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// driver applies commands and stops the test when one is refused.
type driver struct {
	t     testing.TB
	fsm   *FSM
	index uint64
	clock time.Time
	// storedLevel replaces the level of its commands, as if they came from a stored log; 0: today's.
	storedLevel int
}

func newDriver(t testing.TB) *driver { return &driver{t: t, fsm: New("east"), clock: epoch} }

func (d *driver) try(cmds ...Command) []Result {
	d.t.Helper()
	b, err := Encode(cmds)
	if err != nil {
		d.t.Fatal(err)
	}
	d.index++
	return d.fsm.Apply(&raft.Log{Index: d.index, Data: b}).([]Result)
}

func (d *driver) must(cmds ...Command) []Result {
	d.t.Helper()
	results := d.try(cmds...)
	for i, r := range results {
		if r.Err != nil {
			d.t.Fatalf("%s %s: %v", cmds[i].Type, cmds[i].Data, r.Err)
		}
	}
	return results
}

func (d *driver) cmd(kind Type, payload any) Command {
	d.t.Helper()
	d.clock = d.clock.Add(time.Millisecond)
	c, err := NewCommand(kind, d.clock, "ann", payload)
	if err != nil {
		d.t.Fatal(err)
	}
	c.Level = cmp.Or(d.storedLevel, c.Level)
	return c
}

// history fills the state with n ended deployments of one app.
func (d *driver) history(n int) {
	d.must(d.cmd(TypeAppApply, AppApply{App: starling.App{Name: "old", Source: starling.SourceSpec{Git: "g"},
		Build: &starling.BuildSpec{Command: []string{"make"}}}}))
	for i := 0; i < n; {
		var cmds []Command
		for ; i < n && len(cmds) < MaxEntryCommands; i++ {
			id := fmt.Sprintf("old%d", i)
			cmds = append(cmds, d.cmd(TypeSubmit, Submit{ID: id, App: "old", SHA: fmt.Sprintf("%040x", i), IdempotencyKey: id}),
				d.cmd(TypeFinish, Finish{ID: id, Phase: starling.PhaseCancelled, Reason: "history"}))
		}
		d.must(cmds...)
	}
}

func wantEqual[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\ngot  %+v\nwant %+v", what, got, want)
	}
}

func wantError(t testing.TB, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// do applies a command that must be accepted.
func (d *driver) do(typ Type, payload any) Result {
	d.t.Helper()
	return d.must(d.cmd(typ, payload))[0]
}

// edit writes records directly, for states that take many commands or several regions to reach.
func (d *driver) edit(change func(*tx)) {
	d.t.Helper()
	d.index++
	t := begin(d.fsm.db.Load(), d.fsm.region, d.fsm.limits, d.index)
	change(t)
	if err := errors.Join(t.err, t.commit()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *driver) job(id string) *starling.Deployment {
	d.t.Helper()
	job, ok := d.fsm.View().Deployment(id)
	if !ok {
		d.t.Fatalf("there is no deployment %s", id)
	}
	return job
}

func (d *driver) archiveJobs(ids ...string) {
	d.t.Helper()
	d.do(TypeHistoryArchive, HistoryArchive{Home: "east", IDs: ids, Data: []byte("packed")})
}

func (d *driver) changeWeb(change func(*starling.App)) {
	d.t.Helper()
	app := *d.web()
	change(&app)
	d.do(TypeAppApply, AppApply{App: app})
}

// eventsSince returns the types and details of the events of later log entries.
func (d *driver) eventsSince(index uint64) (out []string) {
	events, _ := d.fsm.View().EventsAfter(0, 0, MaxEventsKept)
	for _, e := range events {
		if e.Index > index {
			out = append(out, strings.Join(strings.Fields(fmt.Sprintln(e.Type, e.Phase, e.Detail)), " "))
		}
	}
	return out
}

// withWeb returns a region with the buildable app web.
func withWeb(t *testing.T) *driver {
	d := newDriver(t)
	d.do(TypeAppApply, AppApply{App: buildable("web")})
	return d
}

func commitNumber(n int) string { return fmt.Sprintf("%040x", n) }

func digestOf(content string) starling.Digest { return starling.DigestOf([]byte(content)) }

// joinNames joins the names of a list's elements with spaces.
func joinNames[T any](all []T, name func(T) string) string {
	var names []string
	for _, x := range all {
		names = append(names, name(x))
	}
	return strings.Join(names, " ")
}

func jobIDs(jobs []*starling.Deployment) string {
	return joinNames(jobs, func(d *starling.Deployment) string { return d.ID })
}

func appNames(apps []*starling.App) string {
	return joinNames(apps, func(a *starling.App) string { return a.Name })
}

// released returns three regions that all know app web of east, with releases r0 and on, a second apart.
func released(t *testing.T, n int) (east, west, north *driver) {
	t.Helper()
	rs := regionsOf(t, "east", "west", "north")
	east, west, north = rs["east"], rs["west"], rs["north"]
	east.must(east.cmd(TypeAppApply, AppApply{App: starling.App{Name: "web"}}))
	for i := range n {
		east.clock = east.clock.Add(time.Second)
		east.release("web", fmt.Sprint("r", i), starling.PhaseSucceeded)
	}
	exchange(east, west, north)
	return east, west, north
}

func exchange(all ...*driver) {
	for _, to := range all {
		for _, from := range all {
			if to != from {
				to.follow(from.fsm.region, from.fsm.View())
			}
		}
	}
}

// attempt applies a command that may be refused.
func (d *driver) attempt(typ Type, payload any) error {
	d.index++
	t := begin(d.fsm.View().txn.db, d.fsm.region, d.fsm.limits, d.index)
	c := d.cmd(typ, payload)
	err := t.apply(&c).Err
	t.txn.abort()
	if err == nil {
		d.must(c)
	}
	return err
}

func (d *driver) web() *starling.App {
	a, _ := d.fsm.View().App("web")
	return a
}

func (d *driver) restoreInPlace() {
	v, err := d.fsm.View().Recovered(d.clock, "op")
	var b bytes.Buffer
	if err != nil {
		d.t.Fatal(err)
	}
	if err := errors.Join(v.WriteSnapshot(&b), d.fsm.Restore(io.NopCloser(&b))); err != nil {
		d.t.Fatal(err)
	}
	d.index = v.Index()
}
