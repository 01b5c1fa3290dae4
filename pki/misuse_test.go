package pki_test

import (
	"crypto/rsa"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pki"
)

func TestARenewalKeyVouchesForAnyHost(t *testing.T) {
	ca := newCA(t, "prod", epoch)
	c := load(t, ca, server("s1"), epoch)
	cert, key, err := ca.IssueRenewer(c.Identity.Region, time.Hour, epoch)
	if err != nil {
		t.Fatal(err)
	}
	r := sure(pki.LoadRenewer(c, cert, key))
	host := &x509.Certificate{Subject: c.Leaf.Subject, DNSNames: []string{"any.example"}, PublicKey: c.Leaf.PublicKey, ExtKeyUsage: c.Leaf.ExtKeyUsage}
	leaf := sure(x509.ParseCertificate(chainOf(sure(r.Extend(host, 0, epoch)))[0]))
	for when, trust := range map[string]*pki.Trust{"in force": ca.Trust(), "revoked": sure(ca.Trust().Revoke(cert))} {
		browser := x509.VerifyOptions{DNSName: "any.example", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: epoch}
		browser.Roots.AppendCertsFromPEM(trust.PEM())
		browser.Intermediates.AddCert(r.Certificate())
		if _, err := leaf.Verify(browser); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
}

func TestHugeKeysAreRefusedBeforeTheyAreUsed(t *testing.T) {
	ca := newCA(t, "prod", epoch)
	c := load(t, ca, server("s1"), epoch)
	huge := forge(t, ca, func(*x509.Certificate) {}, &rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), 60_000, 1), E: 65537})
	_, err := c.Verify([][]byte{c.Leaf.Raw, huge.Raw}, epoch)
	refusedFor(t, err, "an RSA key of 60001 bits")
}

func TestAnHTTPSCertificateIsNoProcess(t *testing.T) {
	ca := newCA(t, "prod", epoch)
	cert, _, err := ca.IssueHTTP(pki.Request{Name: "s1", Hosts: []string{"s1.example"}}, epoch)
	if err != nil {
		t.Fatal(err)
	}
	_, err = load(t, ca, server("s2"), epoch).Verify(chainOf(cert), epoch)
	refusedFor(t, err, "names no node")
}
