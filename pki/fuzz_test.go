package pki_test

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// FuzzEnrolment is what server and machine read of each other before either is trusted.
func FuzzEnrolment(f *testing.F) {
	old := newCA(f, "prod", epoch)
	ca := sure(old.Trust().Rotate(old, epoch))
	f.Add(sure(pki.NewCSR(sure(pki.NewKey()))), ca.Trust().PEM())
	f.Add(load(f, ca, server("s1"), epoch).Chain()[0], ca.Trust().PEM())
	known := newCA(f, "prod", epoch).CertPEM() // has signed nothing
	f.Fuzz(func(t *testing.T, der, caPEM []byte) {
		if _, err := pki.ParseCSR(der); err != nil && !starling.IsInvalid(err) {
			t.Errorf("a request: %v", err)
		}
		if trust, err := pki.ParseTrust(caPEM); err == nil && sure(pki.ParseTrust(trust.PEM())).ID() != trust.ID() {
			t.Error("ca.pem reads back as another")
		}
		if id, err := pki.VerifyServer(slices.Concat([][]byte{der}, chainOf(caPEM), chainOf(known)), sure(pki.Fingerprints(known)), epoch); err == nil {
			t.Errorf("%s is believed", id)
		}
	})
}
