package pki_test

import (
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func refusedFor(t *testing.T, err error, why string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("error %v, want %q", err, why)
	}
}

// trusting is a server of that CA with that ca.pem.
func trusting(t *testing.T, ca *pki.CA, trust *pki.Trust) *pki.Credentials {
	t.Helper()
	cert, key := issue(t, ca, server("s1"), time.Now())
	return sure(pki.Load(trust.PEM(), cert, key))
}

func chainOf(chainPEM []byte) (chain [][]byte) {
	for block, rest := pem.Decode(chainPEM); block != nil; block, rest = pem.Decode(rest) {
		chain = append(chain, block.Bytes)
	}
	return chain
}

func TestRetiredCACountsForThePastOnly(t *testing.T) {
	old := newCA(t, "acme", time.Now())
	_, err := old.Retire()
	refusedFor(t, err, "the only active CA")
	before, next := trusting(t, old, old.Trust()), sure(old.Trust().Rotate(old, time.Now()))
	sure(trusting(t, next, next.Trust()).Verify(before.Chain(), time.Now()))
	after := trusting(t, next, sure(next.Retire()))
	sure(after.WithPast().Verify(before.Chain(), time.Now()))
	_, err = after.Verify(before.Chain(), time.Now())
	refusedFor(t, err, "which is retired")
	if known := sure(pki.Fingerprints(after.Trust().PEM())); !slices.Equal(known, []starling.Digest{pki.Fingerprint(after.Root())}) {
		t.Errorf("a machine would enrol at servers of %v", known)
	}
}

func TestStrangerFollowsSuccessions(t *testing.T) {
	first := newCA(t, "acme", time.Now())
	meet := func(ca *pki.CA) error {
		c := trusting(t, ca, ca.Trust())
		err, _ := handshake(t, pki.EnrolTLS("enrol", sure(pki.Fingerprints(first.CertPEM())), time.Now, func(starling.Identity) {}),
			pki.TLS{ALPN: "x", Enrol: "enrol", Current: fixed(c)}.Server())
		return err
	}
	ca := first
	for i := range 4 {
		ca = sure(ca.Trust().Rotate(ca, time.Now()))
		ca = sure(pki.LoadCA(sure(ca.Retire()).PEM(), sure(ca.KeyPEM())))
		if err := meet(ca); err != nil {
			t.Errorf("after %d rotations: %v", i+1, err)
		}
	}
	refusedFor(t, meet(sure(ca.Trust().Rotate(ca, time.Now()))), "not one that this machine trusts")
	refusedFor(t, meet(sure(first.Trust().Rotate(nil, time.Now()))), "not one that this machine trusts")

	// A succession that another CA has signed counts for nothing, though the known CA is in the chain.
	other := sure(first.Trust().Rotate(newCA(t, "acme", time.Now()), time.Now()))
	chain := slices.Concat(trusting(t, other, other.Trust()).Chain(), chainOf(other.Trust().PEM()))
	_, err := pki.VerifyServer(chain, sure(pki.Fingerprints(first.CertPEM())), time.Now())
	refusedFor(t, err, "signed by another CA")
}

func TestRenewerKeepsToItsRegionUntilRevoked(t *testing.T) {
	at := time.Now()
	ca := newCA(t, "acme", at)
	c := trusting(t, ca, ca.Trust())
	cert, key, err := ca.IssueRenewer(c.Identity.Region, time.Hour, at)
	if err != nil {
		t.Fatal(err)
	}
	r, public := sure(pki.LoadRenewer(c, cert, key)), c.Leaf.PublicKey.(ed25519.PublicKey)
	renewed := chainOf(sure(r.Sign(c.Identity, public, 0, at)))
	if id := sure(c.Verify(renewed, at)); id.Name != c.Identity.Name || !slices.Equal(id.Roles, c.Identity.Roles) {
		t.Errorf("%+v", id)
	}
	for why, req := range map[string]pki.Request{
		"cannot be signed by the renewal": {Name: "s1", Region: "elsewhere", Roles: c.Identity.Roles},
		"is a machine":                    {Name: "m1", Region: c.Identity.Region, Roles: []starling.Role{starling.RoleMachine}},
	} {
		other := load(t, ca, req, at)
		_, err = r.Sign(other.Identity, public, 0, at)
		refusedFor(t, err, why)
		_, err = c.Verify(chainOf(sure(r.Extend(other.Leaf, 0, at))), at)
		refusedFor(t, err, why)
	}
	_, err = r.Sign(c.Identity, public, 0, at.Add(2*time.Hour))
	refusedFor(t, err, "the renewal authority expired")
	_, err = pki.LoadRenewer(c, cert, sure(ca.KeyPEM()))
	refusedFor(t, err, "does not belong")
	_, err = ca.Trust().Revoke(ca.CertPEM())
	refusedFor(t, err, "is a CA")

	c = trusting(t, ca, sure(ca.Trust().Revoke(cert)))
	sure(c.WithPast().Verify(renewed, at))
	_, err = c.Verify(renewed, at)
	refusedFor(t, err, "revoked")
	_, err = pki.LoadRenewer(c, cert, key)
	refusedFor(t, err, "revoked")
}

func TestDamagedTrustNamesTheLine(t *testing.T) {
	whole := string(newCA(t, "acme", time.Now()).CertPEM())
	for _, text := range []string{whole + whole[:100], whole + whole[:100] + "\n" + whole} {
		_, err := pki.ParseTrust([]byte(text))
		refusedFor(t, err, fmt.Sprintf("line %d: ", strings.Count(whole, "\n")+1))
	}
}
