package operator_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRestoreListsSecretsThatAFeedLacks(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.SealKeys = servertest.SealedWith("k") })
	b.Elect()
	b.App("other", nil)
	backup, err := raftfsm.ReadBackup(snapshotOf(t, b), "us")
	if err != nil {
		t.Fatal(err)
	}
	g := &starling.Goal{App: "web", Home: "us", Artifact: starling.Digest{1}, Stage: starling.StageActivate, Generation: starling.Generation{Epoch: 1, Sequence: 1}}
	g.Deploy.SecretVersions = map[string]uint64{"KEY": 7}
	if backup, err = backup.ApplyFeed([]*starling.Goal{g}, nil, nil); err != nil {
		t.Fatal(err)
	}
	risks, err := secrets.Unreadable(backup.View, b.Server.Replica.Sealer)
	if err != nil || len(risks) != 1 || risks[0].Name != "web/KEY" {
		t.Errorf("%+v, %v", risks, err)
	}
	_, changes, err := backup.Refound(time.Now(), "ann", 0)
	if err != nil {
		t.Fatal(err)
	}
	servertest.Contains(t, servertest.Text(t, changes), "only in the feed")
}

func TestRestoreKeepsAPendingReplacement(t *testing.T) {
	b, key := servertest.NewBench(t, "us", nil), starling.Digest{1}
	b.Elect()
	b.Enlist(1)
	snapshot := snapshotOf(t, b)
	b.Clock.Advance(time.Minute)
	b.Must(raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: starling.JoinToken{
		ID: "jt1", Name: raftfsm.ReplacementToken("m0"), Hash: key, MaxUses: 1, ExpiresAt: b.Clock.Now().Add(time.Hour)}})
	b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m0", Standing: starling.StandingRevoked})
	if _, err := b.Server.Operator.RestoreSnapshot(t.Context(), "ann", snapshot); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Server.Fleet.Admit(t.Context(), b.Elect(), rpc.Admission{Name: "m0", Key: key, Token: "jt1", Hash: key}); err != nil {
		t.Error(err)
	}
}

func snapshotOf(t *testing.T, b *servertest.Bench) *bytes.Buffer {
	var out bytes.Buffer
	if err := b.FSM.View().WriteSnapshot(&out); err != nil {
		t.Fatal(err)
	}
	return &out
}
