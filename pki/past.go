package pki

import (
	"crypto/x509"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// VerifyPastText is like Credentials.VerifyText, but needs only the CA file and also accepts retired CAs and revoked
// authorities, because records outlive them. current reports whether the signer's chain is still trusted.
func (t *Trust) VerifyPastText(context string, text, signature []byte, chain [][]byte, at time.Time) (id starling.Identity, current bool, err error) {
	c := &Credentials{Roots: x509.NewCertPool(), trust: *t}
	for _, ca := range t.cas {
		c.Roots.AddCert(ca)
		if cluster, ok := clusterOf(ca); ok {
			c.Identity.Cluster = cluster
		}
	}
	if id, err = c.VerifyText(context, text, signature, chain, at); err == nil {
		return id, true, nil
	}
	id, err = c.WithPast().VerifyText(context, text, signature, chain, at)
	return id, false, err
}
