package starling

import (
	"fmt"
	"time"
)

// ExpiryKind is the kind of certificate or token that expires.
type ExpiryKind string

// Values of ExpiryKind.
const (
	ExpiryNode      ExpiryKind = "node"    // a process's certificate
	ExpiryMachine   ExpiryKind = "machine" // an enrolled machine's certificate, which can be renewed even after it expires
	ExpiryHTTP      ExpiryKind = "http"
	ExpiryCA        ExpiryKind = "ca"
	ExpiryEnrolment ExpiryKind = "enrolment"
	ExpiryRenewal   ExpiryKind = "renewal"
	ExpiryToken     ExpiryKind = "token"
	ExpiryJoinToken ExpiryKind = "join_token"
)

// ExpiryNotice is how long before expiry warnings start, except for credentials that are meant to be short-lived.
const ExpiryNotice = 28 * 24 * time.Hour

// Expiry describes when a certificate or token expires.
type Expiry struct {
	Kind   ExpiryKind `json:"kind"`
	Name   string     `json:"name"` // of the process, the token's ID, or the authority's fingerprint
	At     time.Time  `json:"at"`
	WarnAt time.Time  `json:"warn_at"` // when warnings start
}

// Describe says what expires when.
func (e Expiry) Describe(now time.Time) string {
	what := map[ExpiryKind]string{
		ExpiryNode: "the certificate of", ExpiryMachine: "the certificate of", ExpiryHTTP: "the HTTPS certificate of", ExpiryCA: "the CA",
		ExpiryEnrolment: "the enrolment authority", ExpiryRenewal: "the renewal authority", ExpiryToken: "token", ExpiryJoinToken: "join token",
	}[e.Kind]
	when := "expires"
	if days := e.At.Sub(now) / (24 * time.Hour); days > 1 {
		when = fmt.Sprintf("expires in %d days,", days)
	} else if now.After(e.At) {
		when = "expired"
	}
	return fmt.Sprintf("%s %s %s at %s", what, e.Name, when, e.At.UTC().Format(time.RFC3339))
}

// Remedy returns instructions for renewing or replacing the certificate or token.
func (e Expiry) Remedy() string {
	switch e.Kind {
	case ExpiryCA:
		return "replace it, starting with `starling tls ca rotate`"
	case ExpiryEnrolment, ExpiryRenewal:
		return "on one server, run `starling tls ca extend --ca-dir DIR` with the directory of the CA key"
	case ExpiryToken:
		return "create a new one with `starling acl token create`, and revoke this one"
	case ExpiryJoinToken:
		return "create a new one with `starling node token create`, and revoke this one"
	case ExpiryMachine:
		return "check the machine's log to see why it is not being renewed"
	default:
		return "replace its files (`starling tls cert create`), or let the servers renew it (`starling tls ca renewal`)"
	}
}

// Holding identifies a Starling process's trust bundle and certificate issuers by short fingerprints.
type Holding struct {
	Trust     string `json:"trust,omitempty"`     // covers the whole ca.pem; empty if the process has not reported it
	CA        string `json:"ca,omitempty"`        // the oldest CA on which one of its certificates or authorities depends
	Issuer    string `json:"issuer,omitempty"`    // the authority or the CA that signed its certificate
	Enrolment string `json:"enrolment,omitempty"` // the authorities that a server signs with
	Renewal   string `json:"renewal,omitempty"`
}

// HolderKind classifies processes by how they obtain their certificates.
type HolderKind string

// Values of HolderKind.
const (
	HolderServer   HolderKind = "server"
	HolderMember   HolderKind = "cache_or_worker"
	HolderEnrolled HolderKind = "enrolled_machine"
	HolderByHand   HolderKind = "machine" // a machine whose certificate an operator created
)

// Holders is a group of processes with the same Holding.
type Holders struct {
	Holding
	Kind  HolderKind `json:"kind"`
	Away  bool       `json:"away"` // they do not run, or cannot be reached
	Count int        `json:"count"`
	Names []string   `json:"names"` // the first few
}

// CertificateStatus is a leader's view of the certificates in its region.
type CertificateStatus struct {
	Region   string    `json:"region"`
	Holders  []Holders `json:"holders"`
	Expiries []Expiry  `json:"expiries"` // the soonest of each kind, the soonest first
}
