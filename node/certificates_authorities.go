package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// `starling tls ca extend` gives one server longer certificates for the keys of its authorities. The others copy them to
// data_dir. No key is sent, and a certificate counts only if the CA has signed it for the key that the server has.
const (
	renewedEnrolFile = "renewed-enrol.pem"
	renewedRenewFile = "renewed-renew.pem"

	authoritiesPollEvery = 5 * time.Second
	authoritiesCallLimit = 2 * time.Second
)

// loadAuthorities reads a server's authorities, each with the longest certificate that it has.
func (s *settings) loadAuthorities(id *identity) (err error) {
	var cert []byte
	if file := s.server.enrolCertFile; file != "" {
		if cert, id.enrolKey, err = readPair("enrol_", file, s.server.enrolKeyFile); err != nil {
			return err
		}
		if id.enroller, err = pki.LoadEnroller(id.node, cert, id.enrolKey); err != nil {
			return fmt.Errorf("tls.enrol_cert: %s, %s: %w", file, s.server.enrolKeyFile, err)
		}
	}
	if file := s.server.renewCertFile; file != "" {
		if cert, id.renewKey, err = readPair("renew_", file, s.server.renewKeyFile); err != nil {
			return err
		}
		if id.renewer, err = pki.LoadRenewer(id.node, cert, id.renewKey); err != nil {
			return fmt.Errorf("tls.renew_cert: %s, %s: %w", file, s.server.renewKeyFile, err)
		}
	}
	enrol, enrolErr := s.readRenewed(renewedEnrolFile)
	renew, renewErr := s.readRenewed(renewedRenewFile)
	id.takeLonger(rpc.Authorities{Enrolment: enrol, Renewal: renew})
	return errors.Join(enrolErr, renewErr)
}

// takeLonger uses the offered certificates that are valid for its authorities' keys and expire later, and returns
// them by their file in data_dir.
func (id *identity) takeLonger(offered rpc.Authorities) map[string]*x509.Certificate {
	taken := map[string]*x509.Certificate{}
	if e, err := pki.LoadEnroller(id.node, offered.Enrolment, id.enrolKey); err == nil && e.Expires().After(id.enroller.Expires()) {
		id.enroller, taken[renewedEnrolFile] = e, e.Certificate()
	}
	if r, err := pki.LoadRenewer(id.node, offered.Renewal, id.renewKey); err == nil && r.Certificate().NotAfter.After(id.renewer.Certificate().NotAfter) {
		id.renewer, taken[renewedRenewFile] = r, r.Certificate()
	}
	return taken
}

// authorityPEMs returns the certificates of the authorities in use.
func (id *identity) authorityPEMs() (a rpc.Authorities) {
	if id.enroller != nil {
		a.Enrolment = pki.CertPEM(id.enroller.Certificate())
	}
	if id.renewer != nil {
		a.Renewal = pki.CertPEM(id.renewer.Certificate())
	}
	return a
}

// shortAuthorities returns the expiries of the authorities that end before their CA.
func (id *identity) shortAuthorities() (short []starling.Expiry) {
	for _, kind := range []starling.ExpiryKind{starling.ExpiryEnrolment, starling.ExpiryRenewal} {
		if cert := id.authorities()[kind]; cert != nil && id.node.Trust().Outlasts(cert) {
			short = append(short, starling.Expiry{Kind: kind, Name: pki.ID(cert), At: cert.NotAfter})
		}
	}
	return short
}

// followAuthorities copies longer certificates from the other servers, whenever an authority ends before its CA.
func (p *Process) followAuthorities(ctx context.Context) error {
	for logged := ""; retry.Sleep(ctx, authoritiesPollEvery) == nil; {
		var errs []error
		for _, addr := range p.ownServers() {
			if addr != p.endpoint.Addr() && len(p.wallet.held.Load().shortAuthorities()) > 0 {
				errs = append(errs, p.copyAuthorities(ctx, addr))
			}
		}
		if err := errors.Join(errs...); err != nil && err.Error() != logged {
			logged = err.Error()
			p.log.Warn("cannot keep an extended authority", "error", err)
		}
	}
	return nil
}

func (p *Process) copyAuthorities(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, authoritiesCallLimit)
	defer cancel()
	offered, err := rpc.RouteAuthorities.Call(ctx, rpc.NewClient(oneServer{p.toServers, addr}), rpc.None{})
	if err != nil {
		p.log.Debug("cannot ask a server for its authorities", "server", addr, "error", err)
		return nil
	}
	return p.replaceCertificates(func(c *certificates) (err error) {
		for file, cert := range c.takeLonger(offered) {
			err = errors.Join(err, p.saveRenewed(file, pki.CertPEM(cert), cert))
		}
		return err
	})
}

// CheckAuthorities warns, for `starling doctor`, of a server's authorities that end before their CA.
func (c *Config) CheckAuthorities() (found doctor.Findings) {
	if c.Server == nil || c.Finish() != nil {
		return nil
	}
	id, err := c.settings.loadIdentity()
	if err != nil { // the agent reports that
		return nil
	}
	for _, e := range id.shortAuthorities() {
		found = append(found, doctor.Finding{Check: "authority", Status: doctor.Warning, Detail: e.Describe(time.Now()) + ", before the CA", Fix: e.Remedy()})
	}
	return found
}
