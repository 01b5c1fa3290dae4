package raftfsm

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A command and a record of which the trail knows nothing get their entry in the same transaction, without their secrets.
func TestAuditNeedsNothingOfACommand(t *testing.T) {
	type novel struct {
		Name    string            `json:"name"`
		Same    int               `json:"same"`
		Needs   int               `json:"needs"`
		Renewal starling.Digest   `json:"renewal"`
		Blob    []byte            `json:"blob"`
		Secret  string            `json:"client_secret"`
		More    map[string]string `json:"more"`
	}
	before := novel{Name: "n", Same: 7, Needs: 1, Blob: []byte("old"), More: map[string]string{"a": "b"}}
	after := novel{"n", 7, 2, starling.DigestOf(nil), []byte("new"), "hush", map[string]string{"a": "b", "git": "https://u:p@h/r", "t": "st_" + strings.Repeat("x", 43)}}
	const want = `[{"kind":"TABLE","name":"n","before":{"blob":"***","more":{},"needs":1},` +
		`"after":{"blob":"***","client_secret":"***","more":{"git":"https://***@h/r","t":"***"},"needs":2,"renewal":"***"}}]`
	var silent []string
	for _, name := range stored() {
		x := begin(newDB(), "r1", defaultLimits(), 1)
		if res := x.apply(&Command{Type: TypeAuditEnable, At: time.Unix(1, 0), Data: []byte("{}")}); res.Err != nil {
			t.Fatal(res.Err)
		}
		x.undo = []change{{table: name, before: &row[novel]{rec: &before}, now: &row[novel]{rec: &after}}}
		x.audit(&Command{Type: "novel.set", By: &starling.AuditCaller{Person: "ann"}}, &Result{})
		e := get[starling.AuditEntry](x.reader, tableAuditWaiting, byID, nil).rec
		if got, err := json.Marshal(e.Changes); e.Changes == nil {
			silent = append(silent, name)
		} else if err != nil || string(got) != strings.Replace(want, "TABLE", name, 1) || e.Person != "ann" || e.Action != "novel.set" {
			t.Errorf("%s by %s: %s, %v", e.Action, e.Person, got, err)
		}
	}
	if slices.Sort(silent); strings.Join(silent, " ") != "auditblocks builds events history homes placed" || !Audited("novel.set") {
		t.Errorf("entries are silent about %v", silent)
	}
}

func TestAKeptAuditTrailRaisesARestoredStateToLevel4(t *testing.T) {
	for stored, want := range map[int]int{2: 4, 9: 9} {
		live := newDriver(t)
		live.do(TypeAuditEnable, struct{}{})
		v, err := newStoredWayBack(t, stored).fsm.View().WithTrailOf(live.fsm.View(), starling.AuditEntry{At: epoch, Action: "region.restore"})
		wantError(t, "restore", err, nil)
		wantEqual(t, "level", v.Level(), want)
	}
}

// A replay must give the entries that were stored before these fields existed.
func TestAuditEntriesOmitEvictionAndDollarEscapes(t *testing.T) {
	d := newDriver(t)
	d.do(TypeAuditEnable, struct{}{})
	d.registerWithKey("m", "key")
	for _, c := range []Command{
		d.cmd(TypeMachineStanding, MachineStanding{Name: "m", Standing: starling.StandingDraining, Evict: true}),
		d.cmd(TypeAppApply, AppApply{App: starling.App{Name: "web", Deploy: starling.DeploySpec{DollarEscapes: true}}}),
	} {
		c.By = &starling.AuditCaller{Person: "ann"}
		d.must(c)
	}
	b, err := json.Marshal(slices.Collect(d.fsm.View().AuditWaiting()))
	wantError(t, "entries", err, nil)
	for word, want := range map[string]bool{"draining": true, "web": true, "evicted": false, "dollar_escapes": false} {
		wantEqual(t, "they contain "+word, strings.Contains(string(b), word), want)
	}
}
