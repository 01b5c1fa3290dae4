package secrets

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestOnlyACertificateFromBeforeAReplacementIsDeniedSecrets(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	issued := time.Now()
	template := &x509.Certificate{NotBefore: issued.Add(-pki.ClockSlack), NotAfter: issued.Add(time.Hour)}
	leaf, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	other := starling.DigestOf([]byte("another key"))
	for _, c := range []struct {
		name string
		m    starling.Machine
		want bool
	}{
		{"the same key", starling.Machine{Key: pki.KeyDigest(public), EnrolledAt: issued.Add(time.Second)}, false},
		{"replaced", starling.Machine{Key: other, EnrolledAt: issued.Add(time.Minute)}, true},
		{"a restored record of its predecessor", starling.Machine{Key: other, EnrolledAt: issued.Add(-time.Minute)}, false},
		{"issued by hand", starling.Machine{EnrolledAt: issued.Add(time.Minute)}, false},
	} {
		if got := replaced(raftfsm.New("us").View(), &c.m, [][]byte{leaf}); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
