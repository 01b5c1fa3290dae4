package starling

import (
	"reflect"
	"testing"
	"time"
)

func TestOverheadIsWhatTheAppDidNotAskFor(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Deployment)
		want   *Overhead
	}{
		"built": {func(*Deployment) {}, &Overhead{OverheadMS: 1000, CommandMS: 4000, WindowsMS: 2000}},
		"approved after a minute": {
			func(d *Deployment) { d.Approval, d.Timings.TotalMS = &Approval{}, 67_000 },
			&Overhead{OverheadMS: 1000, CommandMS: 4000, WindowsMS: 2000, ApprovalMS: 60_000},
		},
		"a worker that exaggerates": {func(d *Deployment) { d.AppTime.CommandMS = 1 << 62 }, &Overhead{OverheadMS: 600, CommandMS: 4400, WindowsMS: 2000}},
		"an older worker":           {func(d *Deployment) { d.AppTime.CommandMS = 0 }, nil},
		"an older leader":           {func(d *Deployment) { d.AppTime.Windows = Windows{} }, nil},
		"failed":                    {func(d *Deployment) { d.Phase = PhaseFailed }, nil},
	} {
		d := Deployment{
			Phase: PhaseSucceeded, Attempt: 1, AppTime: AppTime{4000, Windows{2000, 8}},
			Timings: Timings{QueuedMS: 100, BuildMS: 4400, ReplicateMS: 100, StageMS: 100, RolloutMS: 2300, TotalMS: 7000},
		}
		c.change(&d)
		if got := d.Overhead(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestHealthWindowIsTheLongestAskedFor(t *testing.T) {
	after := func(d time.Duration) *Health { return &Health{HealthyAfter: Duration(d)} }
	least := Strategy{MinHealthyTime: Duration(time.Minute)}
	for want, spec := range map[time.Duration]DeploySpec{
		0:           {Strategy: least}, // files only
		time.Second: {Health: after(time.Second)},
		time.Minute: {Health: after(time.Second), Strategy: least},
		time.Hour:   {Processes: map[string]Process{"a": {Health: after(time.Hour)}, "b": {Health: after(time.Second)}}},
	} {
		if got := spec.HealthWindow(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
