package raftfsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReceiptsCountForSevenDaysAfterARestore(t *testing.T) {
	d := newDriver(t)
	d.applyTargets("web", "")
	snapshot := snapshotOf(t, d.fsm)
	m := &starling.Machine{Name: "m1", Key: starling.DigestOf([]byte("key")), EnrolledAt: d.clock.Add(time.Hour)}
	at := d.clock.Add(2 * time.Hour)
	v, err := New("east").View().Restored(bytes.NewReader(snapshot), at, "ann") // on new servers
	if err != nil {
		t.Fatal(err)
	}
	const week = 7 * 24 * time.Hour
	for after, want := range map[time.Duration]bool{0: true, week - time.Second: true, week: false} {
		if got := v.LostEnrolment(m, at.Add(after)); got != want {
			t.Errorf("%s after the restore: accepted %t, want %t", after, got, want)
		}
	}
}
