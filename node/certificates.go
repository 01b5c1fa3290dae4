package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// Renewed certificates are stored in data_dir, because the operator's directory may be read-only. They belong to the
// keys in the operator's files, and are ignored once those keys change.
const (
	renewedNodeFile = "renewed-node.pem"
	renewedHTTPFile = "renewed-http.pem"
)

// certificates is an immutable snapshot of all certificates of a process.
type certificates struct {
	identity
	https
}

// identity holds the certificates that must verify against the same ca.pem.
type identity struct {
	node     *pki.Credentials
	nodeKey  []byte        // PEM
	enroller *pki.Enroller // nil: none
	renewer  *pki.Renewer  // nil: none

	enrolKey, renewKey []byte // PEM
}

// https is the API's certificate; zero: it has none of its own.
type https struct {
	http    *tls.Certificate
	httpTop *x509.Certificate // the last of its chain
	httpKey []byte            // PEM
}

// readPair reads a certificate and its key; the fields are tls.PREFIXcert and tls.PREFIXkey.
func readPair(prefix, certFile, keyFile string) (cert, key []byte, err error) {
	if cert, err = pki.ReadFile(certFile); err != nil {
		return nil, nil, fmt.Errorf("tls.%scert: %w", prefix, err)
	}
	if key, err = pki.ReadFile(keyFile); err != nil {
		return nil, nil, fmt.Errorf("tls.%skey: %w", prefix, err)
	}
	return cert, key, nil
}

// readRenewed reads a renewed certificate from data_dir. It returns nil if there is none.
func (s *settings) readRenewed(file string) ([]byte, error) {
	b, err := pki.ReadFile(filepath.Join(s.dataDir, file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("data_dir: %w", err)
	}
	return b, nil
}

// loadCertificates reads all certificate files, and fails if the process cannot start with them. A server with a
// renewal authority and a machine that enrols can start with a certificate that is not currently valid, and a cache
// or worker with one that has expired.
func (s *settings) loadCertificates(now time.Time) (c certificates, err error) {
	if c.identity, err = s.loadIdentity(); err != nil {
		return c, err
	}
	renews := s.enrols || c.renewer != nil && !now.Before(c.renewer.Certificate().NotBefore) || s.renewsAfterExpiry() && now.After(c.node.Leaf.NotAfter)
	if err := c.node.Valid(now); err != nil && !renews {
		return c, fmt.Errorf("tls.cert: %s: %w", s.certFile, err)
	}
	c.https, err = s.loadHTTPS()
	return c, err
}

func (s *settings) loadIdentity() (id identity, err error) {
	ca, err := pki.ReadFile(s.caFile)
	if err != nil {
		return id, fmt.Errorf("tls.ca: %w", err)
	}
	cert, key, err := readPair("", s.certFile, s.keyFile)
	if err != nil {
		return id, err
	}
	kept, err := s.readRenewed(renewedNodeFile)
	if err != nil {
		return id, err
	}
	id.nodeKey = key
	id.node, err = pki.Load(ca, cert, key)
	// The operator's certificate may be of a CA that was retired since.
	if renewed, loadErr := pki.Load(ca, kept, key); loadErr == nil &&
		(errors.Is(err, starling.ErrForbidden) || err == nil && supersedes(renewed.Leaf, id.node.Leaf, time.Now())) {
		id.node, err = renewed, nil
	}
	if err != nil {
		return id, fmt.Errorf("credentials %s, %s, %s: %w", s.caFile, s.certFile, s.keyFile, err)
	}
	if err := s.checkIdentity(id.node.Identity); err != nil || s.server == nil {
		return id, err
	}
	err = s.loadAuthorities(&id)
	return id, err
}

// supersedes reports whether a renewed certificate replaces the operator's. The one that was issued later is used,
// unless it is not valid yet and the other is.
func supersedes(renewed, given *x509.Certificate, now time.Time) bool {
	if early := now.Before(given.NotBefore); early != now.Before(renewed.NotBefore) {
		return early
	}
	return !renewed.NotBefore.Before(given.NotBefore)
}

// checkIdentity checks that a certificate has this process's name, region and roles.
func (s *settings) checkIdentity(id starling.Identity) error {
	if id.Name != s.name || id.Region != s.region {
		return starling.Invalidf("tls.cert", "is for %s in region %s, but this process is %s in %s", id.Name, id.Region, s.name, s.region)
	}
	for _, r := range s.roles {
		if !id.Has(r) {
			return starling.Invalidf("tls.cert", "lacks the role %s: create one with `starling tls cert create --role %s`", r, r)
		}
	}
	return nil
}

func (s *settings) loadHTTPS() (h https, err error) {
	if s.server == nil || s.plainHTTP || s.server.httpCertFile == s.certFile {
		return h, nil
	}
	cert, key, err := readPair("http_", s.server.httpCertFile, s.server.httpKeyFile)
	if err != nil {
		return h, err
	}
	h.httpKey = key
	if h.http, h.httpTop, err = pki.LoadHTTP(cert, key); err != nil {
		return h, fmt.Errorf("tls.http_cert: %s, %s: %w", s.server.httpCertFile, s.server.httpKeyFile, err)
	}
	kept, err := s.readRenewed(renewedHTTPFile)
	if renewed, top, loadErr := pki.LoadHTTP(kept, key); loadErr == nil && supersedes(renewed.Leaf, h.http.Leaf, time.Now()) {
		h.http, h.httpTop = renewed, top
	}
	return h, err
}

// authorities returns the certificates of a server's signing authorities, by kind.
func (id *identity) authorities() map[starling.ExpiryKind]*x509.Certificate {
	out := map[starling.ExpiryKind]*x509.Certificate{}
	if id.enroller != nil {
		out[starling.ExpiryEnrolment] = id.enroller.Certificate()
	}
	if id.renewer != nil {
		out[starling.ExpiryRenewal] = id.renewer.Certificate()
	}
	return out
}

// holding returns the IDs of the process's trust bundle, issuer, authorities and CA.
func (c *certificates) holding() starling.Holding {
	trust := c.node.Trust()
	h := starling.Holding{Trust: trust.ID(), Issuer: pki.ID(c.node.Issuer())}
	var needed []*x509.Certificate
	if c.enroller != nil {
		h.Enrolment, needed = pki.ID(c.enroller.Certificate()), append(needed, trust.SignerOf(c.enroller.Certificate()))
	}
	if c.renewer != nil {
		h.Renewal, needed = pki.ID(c.renewer.Certificate()), append(needed, trust.SignerOf(c.renewer.Certificate()))
	}
	if c.http != nil {
		needed = append(needed, trust.SignerOf(c.httpTop))
	}
	for _, ca := range trust.CAs() {
		if bytes.Equal(ca.Raw, c.node.Root()) || slices.Contains(needed, ca) {
			h.CA = pki.ID(ca)
		}
	}
	return h
}

// offlineNotice is how early warnings start for a long-lived certificate whose replacement needs the CA's key.
const offlineNotice = 180 * 24 * time.Hour

// expiries lists when each certificate expires. Automatic renewal happens at two thirds of the lifetime, so warnings
// for such certificates start no earlier than at three quarters. The CA's warning covers authorities that end with it.
func (c *certificates) expiries(enrolled bool) []starling.Expiry {
	var out []starling.Expiry
	add := func(kind starling.ExpiryKind, name string, cert *x509.Certificate, renews bool) {
		notice := starling.ExpiryNotice
		switch authority := kind == starling.ExpiryEnrolment || kind == starling.ExpiryRenewal; {
		case renews:
			notice = min(notice, pki.Life(cert)/4)
		case authority && !c.node.Trust().Outlasts(cert):
			notice = 0
		case authority || kind == starling.ExpiryCA:
			notice = max(notice, min(offlineNotice, pki.Life(cert)/2))
		}
		out = append(out, starling.Expiry{Kind: kind, Name: name, At: cert.NotAfter, WarnAt: cert.NotAfter.Add(-notice)})
	}
	kind := starling.ExpiryNode
	if enrolled {
		kind = starling.ExpiryMachine
	}
	add(kind, c.node.Identity.Name, c.node.Leaf, !bytes.Equal(c.node.Issuer().Raw, c.node.Root()))
	if c.http != nil {
		add(starling.ExpiryHTTP, c.node.Identity.Name, c.http.Leaf, c.renewer != nil && c.httpTop.Equal(c.renewer.Certificate()))
	}
	for _, kind := range []starling.ExpiryKind{starling.ExpiryEnrolment, starling.ExpiryRenewal} {
		if cert := c.authorities()[kind]; cert != nil {
			add(kind, pki.ID(cert), cert, false)
		}
	}
	for _, ca := range c.node.Trust().CAs() {
		add(starling.ExpiryCA, pki.ID(ca), ca, false)
	}
	return out[:min(len(out), rpc.MaxExpiries)]
}

// startCertificateLoops starts the loops that reload, renew and report certificates.
func (p *Process) startCertificateLoops(ctx context.Context, g *errgroup.Group) error {
	host := newHostWatch()
	g.Go(func() error { host.run(ctx, p.cfg.dataDir); return nil })
	g.Go(func() error { return p.reportCertificates(ctx, host) })
	if !p.cfg.enrols {
		g.Go(func() error { return p.watchCertificates(ctx) })
	}
	if !p.cfg.onlyMachine {
		p.wallet.report.notify()
		g.Go(func() error { return p.renewCertificates(ctx) })
	}
	if p.cfg.server != nil {
		g.Go(func() error { return p.followAuthorities(ctx) })
		return nil // a server registers its own gauge, with more expiries
	}
	return p.metrics.Register(newExpiryGauge(p.expiries))
}
