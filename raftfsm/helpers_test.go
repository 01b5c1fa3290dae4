package raftfsm

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
