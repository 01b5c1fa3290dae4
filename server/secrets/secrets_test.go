package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/seal"
)

// sealedWith is for servers whose keys are made of these letters, whatever the region.
func sealedWith(letters ...string) seal.Keys {
	var keys [][]byte
	for _, c := range letters {
		keys = append(keys, []byte(strings.Repeat(c, seal.SecretBytes)))
	}
	return func(string) ([][]byte, error) { return keys, nil }
}

// openly speaks with machines without seals and signatures.
type openly struct{}

func (openly) OpenAsk(ask rpc.SignedText) (starling.Identity, rpc.SecretsAsk, error) {
	var want rpc.SecretsAsk
	return starling.Identity{Name: string(ask.Signature)}, want, json.Unmarshal(ask.Payload, &want)
}

func (openly) Tell(_ string, _ *rpc.SecretsAsk, values rpc.SecretValues) (rpc.SignedText, error) {
	text, err := json.Marshal(values)
	return rpc.SignedText{Payload: text}, err
}

func TestServersTellSecretsToTargetsOnly(t *testing.T) {
	bubble.Test(t, testServersTellSecretsToTargetsOnly)
}

func testServersTellSecretsToTargetsOnly(t *testing.T) {
	b := newBench(t, "us", func(c *Config) {
		withCells(10)(c)
		c.SealKeys, c.Confidant = sealedWith("k"), openly{}
	})
	b.elect()
	b.enlist(2)
	if _, err := b.register("db0", func(r *rpc.RegisterRequest) { r.Tags = map[string]string{"role": "db"} }); err != nil {
		t.Fatal(err)
	}
	b.app("shop", func(a *starling.App) {
		a.Deploy.Targets, a.Deploy.Secrets = "role == web", []string{"DB_PASSWORD"}
	})
	ctx := t.Context()
	for name, value := range map[string][]byte{"DB_PASSWORD": []byte("a\x00b"), "-x": []byte("a"), "STARLING_X": []byte("a"), "EMPTY": nil, "LARGE": make([]byte, starling.MaxSecretBytes+1)} {
		if _, err := b.server.SetSecret(ctx, "ann", "shop", name, value); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := b.server.SetSecret(ctx, "ann", "nothing", "X", []byte("x")); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("of no app: %v", err)
	}
	set, err := b.server.SetSecret(ctx, "ann", "shop", "DB_PASSWORD", []byte("correct horse"))
	if err != nil || !set.Named || set.Actor != "ann" {
		t.Fatalf("%+v, %v", set, err)
	}
	var snap bytes.Buffer
	if err := b.fsm.View().WriteSnapshot(&snap); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(snap.Bytes(), []byte("horse")) || bytes.Contains(snap.Bytes(), []byte("Y29ycmVjdCBob3JzZQ")) {
		t.Error("a snapshot tells the secret")
	}
	b.must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "shop", Artifact: b.artifact("v1"), Regions: []string{"us"}})
	b.must(raftfsm.TypeStart, raftfsm.Start{ID: "d1"})

	ask := func(machine string, version uint64) (rpc.SecretValues, error) {
		payload, err := json.Marshal(rpc.SecretsAsk{SecretVersions: rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"DB_PASSWORD": version}}})
		if err != nil {
			t.Fatal(err)
		}
		relay := clientOf(b.server, node("us", "m1", starling.RoleMachine))
		told, err := relay.Secrets(ctx, rpc.SignedText{Payload: payload, Signature: []byte(machine)})
		if err != nil {
			return nil, err
		}
		var out rpc.SecretValues
		return out, json.Unmarshal(told.Payload, &out)
	}
	before := b.fsm.View().Index()
	if got, err := ask("m0", set.Version); err != nil || string(got["DB_PASSWORD"]) != "correct horse" {
		t.Errorf("%s, %v", got, err)
	}
	if now := b.fsm.View().Index(); now != before {
		t.Errorf("to tell a machine its secrets has cost %d log entries", now-before)
	}
	if _, err := ask("db0", set.Version); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("no target: %v", err)
	}
	b.must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingRevoked})
	for machine, version := range map[string]uint64{"m0": set.Version + 1, "m1": set.Version, "m9": set.Version} {
		if mayKnow(b.fsm.View(), "us", machine, &rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"DB_PASSWORD": version}}) {
			t.Errorf("%s may know version %d", machine, version)
		}
	}
}

func TestWorkersOfBeforeGetNoHookWithSecrets(t *testing.T) {
	b := oneRegion(t, 2)
	b.app("web", nil)
	sealed, err := b.server.sealer.Seal(sealedSecret("web", "DB_PASSWORD"), []byte("correct horse"))
	if err != nil {
		t.Fatal(err)
	}
	b.must(raftfsm.TypeSecretSet, raftfsm.SecretSet{App: "web", Name: "DB_PASSWORD", Sealed: sealed})
	term := toStaging(t, b, func(a *starling.App) {
		withHooks(a)
		a.Deploy.Hooks.Deployment.Secrets = []string{"DB_PASSWORD"}
	})
	b.report(term, "web", starling.MachineStaged, "m0", "m1")
	b.look(term)
	b.look(term)
	w := clientOf(b.server, node("us", "w1", starling.RoleWorker))
	if job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{}); err != nil || job != nil {
		t.Errorf("%+v, %v", job, err)
	}
	job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{WaitMS: 10_000, Secrets: true})
	if err != nil || job == nil || string(job.Secrets["DB_PASSWORD"]) != "correct horse" {
		t.Errorf("%+v, %v", job, err)
	}
}

// A new key goes first in the servers' file. What is sealed with it no server without it opens, which others need not
// be told: who asks asks the next one.
func TestSecretsAreSealedAnew(t *testing.T) {
	b := notifyBench(t)
	b.server.sealer.Keys = sealedWith("o")
	b.elect()
	b.app("shop", func(a *starling.App) { a.Deploy.Secrets = []string{"TOKEN"} })
	ctx := t.Context()
	set := func(value string) {
		t.Helper()
		if _, err := b.server.SetSecret(ctx, "ann", "shop", "TOKEN", []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	submit := func() error {
		_, _, err := b.server.Submit(ctx, "ann", starling.Submission{App: "shop", Artifact: b.artifact("v1")})
		return err
	}
	set("one")
	if err := submit(); err != nil { // so the first value is needed
		t.Fatal(err)
	}
	set("two")
	b.sink(starling.NewSink{Name: "ops", Kind: starling.SinkWebhook, URL: "https://x.example/"})

	b.server.sealer.Keys = sealedWith("n", "o")
	for _, want := range []int{3, 0} {
		if r, err := b.server.Reseal(ctx, "ann"); err != nil || r.Resealed != want || len(r.Closed) > 0 {
			t.Errorf("%+v, %v, want %d", r, err, want)
		}
	}
	b.server.sealer.Keys = sealedWith("n")
	newest := b.server.Secrets("shop")[0].Version
	for _, s := range b.fsm.View().AllSecrets() {
		want := "one"
		if s.Version == newest {
			want = "two"
		}
		got, err := b.server.openSecrets(&rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"TOKEN": s.Version}})
		if err != nil || string(got["TOKEN"]) != want {
			t.Errorf("%s, %v", got, err)
		}
	}
	if sinks := b.server.Sinks.Sinks(); len(sinks) != 1 || sinks[0].Unsealed != "" {
		t.Errorf("%+v", sinks)
	}

	b.server.sealer.Keys = sealedWith("x") // as in a region that was restored without its keys
	if r, err := b.server.Reseal(ctx, "ann"); err != nil || r.Resealed != 0 || len(r.Closed) != 3 {
		t.Errorf("%+v, %v", r, err)
	}
	if err := submit(); !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "TOKEN") || !strings.Contains(err.Error(), "set them again") {
		t.Errorf("deployed without the key: %v", err)
	}
	set("three")
	if err := submit(); err != nil {
		t.Error(err)
	}
	b.app("shop", func(a *starling.App) { a.Deploy.SecretFiles = []string{"TOKEN"} })
	set("a\x00b")
	if err := submit(); err != nil {
		t.Errorf("a file with a zero byte: %v", err)
	}
	b.app("shop", func(a *starling.App) { a.Deploy.Secrets = []string{"TOKEN"} })
	if err := submit(); !starling.IsInvalid(err) || !strings.Contains(err.Error(), "TOKEN") {
		t.Errorf("a variable with a zero byte: %v", err)
	}
}

// A region whose servers have the same seal key tells its machines the secrets of apps that are homed elsewhere while the home is
// away. Without the key they are asked for there.
func TestOtherRegionsOpenTheirCopies(t *testing.T) {
	us := newBench(t, "us", func(c *Config) { c.SealKeys = sealedWith("k") })
	us.elect()
	us.app("shop", nil)
	set, err := us.server.SetSecret(t.Context(), "ann", "shop", "TOKEN", []byte("correct horse"))
	if err != nil {
		t.Fatal(err)
	}
	want := &rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"TOKEN": set.Version}}
	eu := newBench(t, "eu", func(c *Config) { c.SealKeys = sealedWith("k") })
	eu.must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: us.fsm.View().ChangedSince("us", 0)})
	if got, err := eu.server.secretValues(t.Context(), want); err != nil || string(got["TOKEN"]) != "correct horse" {
		t.Errorf("%s, %v", got, err)
	}
	eu.server.sealer.Keys = sealedWith("x")
	if got, err := eu.server.openSecrets(want); !errors.Is(err, seal.ErrOtherKey) || !errors.Is(elsewherePerhaps(err), starling.ErrUnavailable) {
		t.Errorf("with another key: %s, %v", got, err)
	}
}

// A machine that has left an app's targets is told nothing more of it, once that is settled.
func TestFormerTargetsAreToldNothing(t *testing.T) {
	b := newBench(t, "us", withCells(10))
	b.elect()
	b.enlist(1) // of role web
	release := func(n uint64, targets string) *starling.Release {
		return &starling.Release{App: "shop", Home: "eu", Generation: starling.Generation{Epoch: 1, Sequence: n}, Artifact: starling.DigestOf([]byte("v1")),
			Deploy: starling.DeploySpec{Targets: targets, Secrets: []string{"TOKEN"}, SecretVersions: map[string]uint64{"TOKEN": n}}}
	}
	for _, step := range []struct {
		goal, release *starling.Release
		may           map[uint64]bool // by version
	}{
		{release(1, "role == web"), release(1, "role == web"), map[uint64]bool{1: true, 2: false}},
		{release(2, "role == web"), release(2, "role == web"), map[uint64]bool{1: true, 2: true}},
		{release(3, "role == db"), nil, map[uint64]bool{1: false, 2: true, 3: false}}, // it is about to leave
		{release(3, "role == db"), release(3, "role == db"), map[uint64]bool{1: false, 2: false, 3: false}},
	} {
		g := step.goal
		batch := starling.Mirror{Home: "eu", Index: b.fsm.View().MirrorIndex("eu") + 1, Goals: []*starling.Goal{{
			App: "shop", Home: "eu", Generation: g.Generation, Artifact: g.Artifact, Stage: starling.StageActivate, Deploy: g.Deploy,
		}}}
		if step.release != nil {
			batch.Releases = []*starling.Release{step.release}
		}
		b.must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch})
		for version, want := range step.may {
			if got := mayKnow(b.fsm.View(), "us", "m0", &rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"TOKEN": version}}); got != want {
				t.Errorf("goal %s of %s: version %d: %t", g.Generation, g.Deploy.Targets, version, got)
			}
		}
	}
}
