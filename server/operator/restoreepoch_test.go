package operator_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// saveAndMove returns a snapshot, and the goal of web after a move to eu, a move back and another deployment.
func (w restoreWorld) saveAndMove() ([]byte, *starling.Goal) {
	w.Apply("", starling.Strategy{})
	w.Await(w.Deploy('1'), starling.PhaseSucceeded)
	snapshot := w.save()
	for _, move := range [][2]string{{"us", "eu"}, {"eu", "us"}} {
		time.Sleep(5 * time.Second)
		_, err := w.Server(move[0]).Replica.Propose(w.Ctx, "ann", raftfsm.TypeAppLeave, raftfsm.AppLeave{App: "web", To: move[1]})
		w.must(err)
	}
	time.Sleep(5 * time.Second)
	w.Await(w.Deploy('2'), starling.PhaseSucceeded)
	time.Sleep(5 * time.Second)
	g, _ := w.Server("us").Replica.View().Goal("web")
	return snapshot, g
}

func (w restoreWorld) backup(snapshot []byte) raftfsm.Backup {
	b, err := raftfsm.ReadBackup(bytes.NewReader(snapshot), "us")
	w.must(err)
	return b
}

// restoreIsolated leaves us cut off from the other regions.
func (w restoreWorld) restoreIsolated(snapshot []byte) {
	w.Isolated.Store("us")
	w.erase()
	w.restore(snapshot)
}

// sendBatch has the other regions copy us before it can compare records with them.
func (w restoreWorld) sendBatch(filter func(raftfsm.View, *starling.Mirror)) {
	for _, region := range []string{"ap", "eu"} {
		r := w.Server(region).Replica
		batch := w.Server("us").Replica.View().ChangedSince("us", r.View().MirrorIndex("us"))
		filter(r.View(), &batch)
		_, err := r.Propose(w.Ctx, "ann", raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch})
		w.must(err)
	}
}

// wantRecovered reconnects the regions and expects all of them to continue from a goal.
func (w restoreWorld) wantRecovered(last *starling.Goal) {
	w.T.Helper()
	w.Isolated.Store("")
	time.Sleep(2 * time.Minute)
	for region := range w.Regions {
		v := w.Server(region).Replica.View()
		a, _ := v.App("web")
		if g, _ := v.Goal("web"); a.Epoch != last.Generation.Epoch || !g.Supersedes(last) || g.Deployment != last.Deployment {
			w.T.Fatalf("%s has epoch %d and goal %s of %s, after %s of %s", region, a.Epoch, g.Generation, g.Deployment, last.Generation, last.Deployment)
		}
	}
}

func TestRestoredHomeRecoversALaterEpoch(t *testing.T) {
	testenv.Slow(t)
	for name, filter := range map[string]func(raftfsm.View, *starling.Mirror){
		"copied by this release":       raftfsm.View.KeepNewerCopies,
		"copied by an earlier release": func(raftfsm.View, *starling.Mirror) {},
	} {
		t.Run(name, func(t *testing.T) {
			inRestoreWorld(t, func(_ *testing.T, w restoreWorld) {
				snapshot, last := w.saveAndMove()
				w.restoreIsolated(snapshot)
				w.sendBatch(filter)
				w.wantRecovered(last)
			})
		})
	}
}

func TestRefoundedHomeRecoversALaterEpoch(t *testing.T) {
	inRestoreWorld(t, func(t *testing.T, w restoreWorld) {
		snapshot, last := w.saveAndMove()
		w.Isolated.Store("us")
		v, _, err := w.backup(snapshot).Refound(time.Now(), "ann", 0)
		w.must(err)
		w.must(w.Rafts["us"].Restore(w.Ctx, v.Index(), v.WriteSnapshot))
		w.sendBatch(raftfsm.View.KeepNewerCopies)
		if a, _ := w.Server("eu").Replica.View().App("web"); a.Epoch != last.Generation.Epoch {
			t.Errorf("the copy went back to epoch %d", a.Epoch)
		}
		w.wantRecovered(last)
	})
}

func TestDeploymentInAnOutdatedEpochFailsAndDoesNotBlockRecovery(t *testing.T) {
	inRestoreWorld(t, func(_ *testing.T, w restoreWorld) {
		snapshot, last := w.saveAndMove()
		w.restoreIsolated(snapshot)
		id := w.Deploy('3')
		w.wantRecovered(last)
		w.Await(id, starling.PhaseFailed)
		w.Await(w.Deploy('4'), starling.PhaseSucceeded)
	})
}

func TestFeedSuppliesTheGoalOfALaterEpoch(t *testing.T) {
	inRestoreWorld(t, func(t *testing.T, w restoreWorld) {
		snapshot, last := w.saveAndMove()
		b, err := w.backup(snapshot).ApplyFeed([]*starling.Goal{last}, nil, nil)
		w.must(err)
		var fed bytes.Buffer
		w.must(b.WriteSnapshot(&fed))
		w.restoreIsolated(fed.Bytes())
		if g, _ := w.Server("us").Replica.View().Goal("web"); !g.Supersedes(last) {
			t.Errorf("machines with %s ignore %s", last.Generation, g.Generation)
		}
		w.sendBatch(raftfsm.View.KeepNewerCopies)
		w.wantRecovered(last)
	})
}

func TestRestoreKeepsItsOwnAppDespiteACopyOfARival(t *testing.T) {
	inRestoreWorld(t, func(t *testing.T, w restoreWorld) {
		w.Isolated.Store("us")
		w.Apply("", starling.Strategy{})
		snapshot := w.save()
		time.Sleep(time.Second)
		w.erase()
		rival := starling.App{Name: "web", Home: "eu"}
		rival.SetDefaults()
		us := w.Server("us").Replica
		_, err := us.Propose(w.Ctx, "ann", raftfsm.TypeMirror, raftfsm.Mirror{Batch: starling.Mirror{Home: "eu", Index: 1000, Apps: []*starling.App{&rival}}})
		w.must(err)
		time.Sleep(1234 * time.Millisecond) // a restore that waits for a commit would stop virtual time
		w.restore(snapshot)
		if home := us.View().HomeOf("web"); home != "us" {
			t.Errorf("the app of %s replaced the snapshot's", home)
		}
	})
}
