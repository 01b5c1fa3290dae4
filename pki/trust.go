package pki

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// PEM block types that a ca.pem may contain besides the active CAs. Each holds a certificate. HTTPS clients ignore them.
const (
	pemRetired    = "STARLING RETIRED CA"
	pemSuccession = "STARLING CA SUCCESSION"
	pemRevoked    = "STARLING REVOKED AUTHORITY"
)

// maxSuccessions is how many changes of the CA a machine or a join token may have missed.
const maxSuccessions = 4

// Trust is a parsed ca.pem: the cluster's active and retired CAs, and its revoked authorities. It is immutable.
type Trust struct {
	cas         []*x509.Certificate // active CAs, the newest first
	retired     []*x509.Certificate // valid only for the signatures of releases
	successions []*x509.Certificate // each signed by one CA, and naming the next
	revoked     []*x509.Certificate // enrolment and renewal authorities
}

type trustPart struct {
	block string
	certs *[]*x509.Certificate
}

func (t *Trust) parts() []trustPart {
	return []trustPart{{pemCertificate, &t.cas}, {pemRetired, &t.retired}, {pemSuccession, &t.successions}, {pemRevoked, &t.revoked}}
}

// ParseTrust reads a ca.pem.
func ParseTrust(caPEM []byte) (*Trust, error) {
	const what = "CA certificate"
	blocks, err := decodePEM(what, caPEM)
	if err != nil {
		return nil, err
	}
	t := new(Trust)
	parts := t.parts()
	for _, block := range blocks {
		i := slices.IndexFunc(parts, func(p trustPart) bool { return p.block == block.Type })
		if i < 0 {
			return nil, fmt.Errorf("%s: unexpected PEM block %.40q, expected only %s", what, block.Type, pemCertificate)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		if !cert.IsCA && block.Type != pemSuccession {
			return nil, fmt.Errorf("%s: %s is a node certificate, not a CA certificate", what, cert.Subject.CommonName)
		}
		if list := parts[i].certs; !slices.ContainsFunc(*list, cert.Equal) {
			*list = append(*list, cert)
		}
	}
	if len(t.cas) == 0 {
		return nil, fmt.Errorf("%s: no PEM block %s found", what, pemCertificate)
	}
	return t, nil
}

// decodePEM returns the blocks of b. It rejects truncated or corrupt blocks, which package pem silently skips.
func decodePEM(what string, b []byte) ([]*pem.Block, error) {
	begin := []byte("-----BEGIN")
	var blocks []*pem.Block
	for rest := b; ; {
		at := bytes.Index(rest, begin)
		if at < 0 {
			return blocks, nil
		}
		block, after := pem.Decode(rest)
		if block == nil || bytes.Count(rest[:len(rest)-len(after)], begin) != 1 {
			line := 1 + bytes.Count(b[:len(b)-len(rest)+at], []byte("\n"))
			return nil, fmt.Errorf("%s: line %d: the PEM block is truncated or corrupt: copy the file again", what, line)
		}
		blocks, rest = append(blocks, block), after
	}
}

// PEM encodes t as a ca.pem file.
func (t *Trust) PEM() []byte {
	var out []byte
	for _, part := range t.parts() {
		for _, cert := range *part.certs {
			out = append(out, encode(part.block, cert.Raw)...)
		}
	}
	return out
}

// ID returns a short digest of t's certificates and their order.
func (t *Trust) ID() string { return starling.DigestOf(t.PEM()).Short() }

// ID returns a certificate's abbreviated fingerprint, for display.
func ID(cert *x509.Certificate) string { return Fingerprint(cert.Raw).Short() }

// CAs returns the active CAs, the newest first.
func (t *Trust) CAs() []*x509.Certificate { return t.cas }

// SignerOf returns the active or retired CA that signed cert, or nil.
func (t *Trust) SignerOf(cert *x509.Certificate) *x509.Certificate {
	return signerAmong(slices.Concat(t.cas, t.retired), cert)
}

func signerAmong(cas []*x509.Certificate, cert *x509.Certificate) *x509.Certificate {
	for _, ca := range cas {
		if cert.CheckSignatureFrom(ca) == nil {
			return ca
		}
	}
	return nil
}

func (t *Trust) hasRevoked(authority *x509.Certificate) bool {
	// Compare keys: ECDSA signatures are malleable, so anyone can derive a valid certificate with different bytes.
	return slices.ContainsFunc(t.revoked, func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubjectPublicKeyInfo, authority.RawSubjectPublicKeyInfo)
	})
}

// Rotate creates the cluster's next CA, which is active alongside those of t. old signs a succession certificate for
// machines and join tokens that know only the old CA. Pass nil if its key is lost.
func (t *Trust) Rotate(old *CA, now time.Time) (*CA, error) {
	cluster, ok := clusterOf(t.cas[0])
	if !ok {
		return nil, fmt.Errorf("CA certificate: %.80q is not a cluster CA", t.cas[0].Subject.CommonName)
	}
	next, err := NewCA(cluster, now)
	if err != nil {
		return nil, err
	}
	next.trust = new(*t)
	next.trust.cas = append([]*x509.Certificate{next.cert}, t.cas...)
	if old == nil {
		return next, nil
	}
	// No cross-certificate: the old CA's path length leaves no room for one above an authority.
	word, err := sign(&x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Starling"}, CommonName: "Succession of " + ID(old.cert)},
		NotBefore: next.cert.NotBefore, NotAfter: next.cert.NotAfter, BasicConstraintsValid: true,
		URIs: []*url.URL{successorURI(next.cert)},
	}, old.cert, next.key.Public(), old.key)
	if err != nil {
		return nil, fmt.Errorf("sign the succession: %w", err)
	}
	next.trust.successions = append([]*x509.Certificate{word}, t.successions...)
	return next, nil
}

// Retire returns a Trust in which all CAs except ca are retired.
func (ca *CA) Retire() (*Trust, error) {
	t := *ca.trust
	if len(t.cas) == 1 {
		return nil, fmt.Errorf("%w: CA %s is the only active CA: specify the directory written by `starling tls ca rotate`", starling.ErrConflict, ID(ca.cert))
	}
	t.retired = append(slices.DeleteFunc(slices.Clone(t.cas), ca.cert.Equal), t.retired...)
	t.cas = []*x509.Certificate{ca.cert}
	return &t, nil
}

// Revoke returns a Trust that rejects an enrolment or renewal authority, and every certificate that it signed.
func (t *Trust) Revoke(authorityPEM []byte) (*Trust, error) {
	cert, kind, err := ParseAuthority(authorityPEM)
	switch {
	case err != nil:
		return nil, err
	case kind == starling.ExpiryCA:
		return nil, fmt.Errorf("%s is a CA: replace it with `starling tls ca rotate`", ID(cert))
	case t.SignerOf(cert) == nil:
		return nil, fmt.Errorf("no CA of this cluster signed authority %s", ID(cert))
	case t.hasRevoked(cert):
		return t, nil
	}
	next := *t
	next.revoked = append(slices.Clone(t.revoked), cert)
	return &next, nil
}

// ParseAuthority parses the newest CA of a ca.pem, an enrolment authority or a renewal authority, and returns it with its kind.
func ParseAuthority(certPEM []byte) (*x509.Certificate, starling.ExpiryKind, error) {
	t, err := ParseTrust(certPEM)
	if err != nil {
		return nil, "", err
	}
	cert := t.cas[0]
	if _, _, ok := enrolRegionOf(cert); ok {
		return cert, starling.ExpiryEnrolment, nil
	}
	if _, _, ok := regionOf(cert, renewURI); ok {
		return cert, starling.ExpiryRenewal, nil
	}
	return cert, starling.ExpiryCA, nil
}

func successorURI(ca *x509.Certificate) *url.URL {
	cluster, _ := clusterOf(ca)
	return &url.URL{Scheme: scheme, Host: cluster, Path: "/successor/" + Fingerprint(ca.Raw).Hex()}
}

// lineage finds ca's predecessors in certs, the most recent first, and the succession certificates that they signed.
func lineage(ca *x509.Certificate, certs []*x509.Certificate) (before, successions []*x509.Certificate) {
	for range maxSuccessions {
		uri := successorURI(ca).String()
		i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return len(c.URIs) == 1 && c.URIs[0].String() == uri })
		if i < 0 {
			break
		}
		if ca = signerAmong(certs, certs[i]); ca == nil {
			break
		}
		before, successions = append(before, ca), append(successions, certs[i])
	}
	return before, successions
}

// introduce returns the certificates that a peer needs to verify ca from the fingerprint of ca or of a predecessor.
func (t *Trust) introduce(ca *x509.Certificate) [][]byte {
	out := [][]byte{ca.Raw}
	before, successions := lineage(ca, slices.Concat(t.cas, t.retired, t.successions))
	for _, cert := range slices.Concat(before, successions) {
		out = append(out, cert.Raw)
	}
	return out
}

// Trust returns the parsed ca.pem of the credentials.
func (c *Credentials) Trust() *Trust { return &c.trust }

// Issuer returns the certificate that signed the holder's: an authority's, or the CA's.
func (c *Credentials) Issuer() *x509.Certificate { return c.issuer }

// WithPast returns credentials that also accept signatures under retired CAs and revoked authorities. Use them only
// for content whose digest comes from a currently trusted source.
func (c *Credentials) WithPast() *Credentials {
	out := *c
	out.trust.revoked, out.Roots = nil, c.Roots.Clone()
	for _, ca := range c.trust.retired {
		out.Roots.AddCert(ca)
	}
	return &out
}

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
