package artifact

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func granted[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func builtBy(t testing.TB, c *pki.Credentials, deployment string) (env, attestation []byte) {
	t.Helper()
	env, attestation, err := SignBuild([]byte(manifestJSON), &Build{
		Artifact: starling.DigestOf([]byte(manifestJSON)), Deployment: deployment, SHA: "abc", Ref: "main",
		App: &starling.App{Name: "shop", Source: starling.SourceSpec{Git: "https://me:hunter2@git.example/shop.git"}},
	}, c)
	if err != nil {
		t.Fatal(err)
	}
	return env, attestation
}

func TestAttestationIsTheWorkersOwn(t *testing.T) {
	ca, want := newCA(t, "prod"), starling.DigestOf([]byte(manifestJSON))
	worker := credentials(t, ca, time.Now(), time.Hour, starling.RoleWorker)
	env, good := builtBy(t, worker, "d-1")
	if a := granted(VerifyAttestation(good, want, worker)); a.App != "shop" || a.SHA != "abc" || a.Signer != "eu/node-1" || a.Past {
		t.Errorf("read %+v", a)
	}
	e := granted(openEnvelope(good, StatementPayloadType))
	if bytes.Contains(e.Payload, []byte("hunter2")) || !bytes.Contains(e.Payload, []byte(worker.Leaf.URIs[0].String())) {
		t.Errorf("it tells a password, or not the builder: %s", e.Payload)
	}
	resigned := func(from, to string) []byte {
		return granted(seal(StatementPayloadType, bytes.Replace(e.Payload, []byte(from), []byte(to), 1), worker))
	}
	changed := *e
	changed.Payload = bytes.Replace(e.Payload, []byte("shop"), []byte("shap"), 1)
	_, ofServer := builtBy(t, credentials(t, ca, time.Now(), time.Hour, starling.RoleServer), "d-1")
	_, foreign := builtBy(t, credentials(t, newCA(t, "prod"), time.Now(), time.Hour, starling.RoleWorker), "d-1")
	for name, c := range map[string]struct {
		attestation []byte
		want        error
	}{
		"none": {nil, starling.ErrCorrupt}, "a manifest": {env, starling.ErrCorrupt},
		"changed":             {granted(json.Marshal(changed)), starling.ErrCorrupt},
		"of another artifact": {resigned(want.Hex(), starling.DigestOf(nil).Hex()), starling.ErrCorrupt},
		"of another kind":     {resigned("provenance/v1", "provenance/v0.2"), starling.ErrCorrupt},
		"in another's name":   {resigned("node-1", "node-2"), starling.ErrForbidden},
		"by a server":         {ofServer, starling.ErrForbidden}, "under another CA": {foreign, starling.ErrForbidden},
	} {
		if _, err := VerifyAttestation(c.attestation, want, worker); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestAttestationOutlivesItsAuthority(t *testing.T) {
	ca, now := newCA(t, "prod"), time.Now()
	issue := func(ca *pki.CA, trust *pki.Trust) (*pki.Credentials, []byte) {
		cert, key, err := ca.Issue(pki.Request{Name: "w", Region: "eu", Roles: []starling.Role{starling.RoleServer, starling.RoleWorker}, TTL: time.Hour}, now)
		return granted(pki.Load(trust.PEM(), granted(cert, err), key)), key
	}
	first, key := issue(ca, ca.Trust())
	authority, authorityKey, err := ca.IssueRenewer("eu", 24*time.Hour, now)
	renewer := granted(pki.LoadRenewer(first, granted(authority, err), authorityKey))
	chain := granted(renewer.Sign(first.Identity, first.Signer().Public().(ed25519.PublicKey), time.Hour, now))
	_, attestation := builtBy(t, granted(pki.Load(ca.CertPEM(), chain, key)), "d-1")
	next := granted(ca.Trust().Rotate(ca, now))
	revoked, _ := issue(ca, granted(ca.Trust().Revoke(authority)))
	retired, _ := issue(next, granted(next.Retire()))
	for name, judge := range map[string]*pki.Credentials{"renewed": first, "revoked": revoked, "retired": retired} {
		a, err := VerifyAttestation(attestation, starling.DigestOf([]byte(manifestJSON)), judge)
		if err != nil || a.Signer != "eu/w" || a.Past != (name != "renewed") {
			t.Errorf("%s: %+v, %v", name, a, err)
		}
	}
}

func TestInheritKeepsTheNewest(t *testing.T) {
	testenv.Integration(t)
	worker, want := credentials(t, newCA(t, "prod"), time.Now(), time.Hour, starling.RoleWorker), starling.DigestOf([]byte(manifestJSON))
	const builds = 80
	kept := []byte("damaged")
	for i := range builds {
		env, _ := builtBy(t, worker, fmt.Sprint("d-", i))
		kept = granted(Inherit(env, kept))
	}
	all := granted(Attestations(kept))
	if _, _, err := Verify(kept, want, worker); err != nil || len(all) < 50 || len(all) == builds {
		t.Fatalf("%d statements, %v", len(all), err)
	}
	for i, raw := range all {
		if got := granted(VerifyAttestation(raw, want, worker)).Deployment; got != fmt.Sprint("d-", builds-1-i) {
			t.Errorf("statement %d is of %s", i, got)
		}
	}
}

func FuzzAttestation(f *testing.F) {
	worker, want := credentials(f, newCA(f, "prod"), time.Now(), 24*time.Hour, starling.RoleWorker), starling.DigestOf([]byte(manifestJSON))
	env, good := builtBy(f, worker, "d-1")
	f.Add(env)
	f.Add(good)
	f.Add(granted(openEnvelope(good, StatementPayloadType)).Payload)
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, attestation := range [][]byte{b, granted(seal(StatementPayloadType, b, worker))} {
			if a, err := VerifyAttestation(attestation, want, worker); err == nil && a.Signer != "eu/node-1" {
				t.Errorf("accepted %+v", a)
			}
		}
		if _, _, err := Verify(granted(Inherit(env, b)), want, worker); err != nil {
			t.Errorf("what was inherited spoils the manifest: %v", err)
		}
	})
}
