package backup_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// BenchmarkBusyDay counts the requests for 5,000 evenly spaced deployments of 300 apps. It measures six hours, which
// include one listing, and multiplies by four. A release has 50 chunks, 5 of them new. Bytes exclude chunks and manifests.
func BenchmarkBusyDay(b *testing.B) {
	const apps, perDay = 300, 5000
	us := servertest.OneRegion(b, 1)
	meter := backup.NewMeter(us.FSM.View, func(p raftfsm.StoreAdvance) { us.Must(raftfsm.TypeStoreAdvance, p) })
	term := us.Elect()
	for n := range apps + perDay/4 {
		app, id, first := fmt.Sprint("app", n%apps), fmt.Sprint("d", n), n%apps*1000+n/apps*5
		if n < apps {
			us.App(app, nil)
		} else if n == apps {
			meter.Run(b.Context(), time.Minute)
			clear(meter.Counts)
		}
		artifact := meter.Artifact(first, first+49, 0)
		us.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: artifact, App: app}})
		us.Submit(id, app, artifact)
		us.Look(term)
		us.Must(raftfsm.TypeArtifactPlaced, raftfsm.ArtifactPlaced{Artifact: artifact})
		us.Run(term, time.Minute, time.Second, func() bool {
			us.Report(term, app, starling.MachineHealthy, "m0")
			return us.Deployment(id).Phase.Terminal()
		})
		servertest.WantPhase(b, us.Deployment(id), starling.PhaseSucceeded)
		if n >= apps && !meter.Run(b.Context(), 24*time.Hour/perDay).Healthy {
			b.Fatal("the backup is not healthy")
		}
	}
	for unit, count := range meter.Counts {
		b.ReportMetric(float64(4*count), unit+"/day")
	}
}

func TestSavingASnapshotIsNotAChange(t *testing.T) {
	us := servertest.OneRegion(t, 1)
	meter := backup.NewMeter(us.FSM.View, func(p raftfsm.StoreAdvance) { us.Must(raftfsm.TypeStoreAdvance, p) })
	for snapshots := 1; snapshots <= 2; snapshots++ {
		us.App(fmt.Sprint("app", snapshots), nil)
		if status := meter.Run(t.Context(), 10*time.Minute); meter.Counts["PUT"] != 2*snapshots || status.UnsavedMS != 0 {
			t.Errorf("want %d snapshots with their pins: %v, %+v", snapshots, meter.Counts, status)
		}
	}
}
