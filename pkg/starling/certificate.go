package starling

import (
	"fmt"
	"time"
)

// ExpiryKind says what it is that expires.
type ExpiryKind string

// The kinds.
const (
	ExpiryNode      ExpiryKind = "node"    // a process's certificate
	ExpiryMachine   ExpiryKind = "machine" // that of a machine that enrolled, which gets another even afterwards
	ExpiryHTTP      ExpiryKind = "http"
	ExpiryCA        ExpiryKind = "ca"
	ExpiryEnrolment ExpiryKind = "enrolment"
	ExpiryRenewal   ExpiryKind = "renewal"
	ExpiryToken     ExpiryKind = "token"
	ExpiryJoinToken ExpiryKind = "join_token"
)

// ExpiryNotice is how long before its end something is warned of, unless it is meant to be short-lived.
const ExpiryNotice = 28 * 24 * time.Hour

// Expiry is the end of a certificate or a token.
type Expiry struct {
	Kind   ExpiryKind `json:"kind"`
	Name   string     `json:"name"` // of the process, the token's ID, or the authority's fingerprint
	At     time.Time  `json:"at"`
	WarnAt time.Time  `json:"warn_at"` // from then on somebody should act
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

// Remedy says what to do about it.
func (e Expiry) Remedy() string {
	switch e.Kind {
	case ExpiryCA:
		return "replace it, starting with `starling tls ca rotate`"
	case ExpiryEnrolment:
		return "create a new one with `starling tls ca enrol` and install it on the servers"
	case ExpiryRenewal:
		return "create a new one with `starling tls ca renewal` and install it on the servers"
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

// Holding says whom a process trusts and who vouches for it, by short fingerprints.
type Holding struct {
	Trust     string `json:"trust,omitempty"`     // of all that its ca.pem says; empty: the process has not told
	CA        string `json:"ca,omitempty"`        // the oldest on which one of its certificates or authorities depends
	Issuer    string `json:"issuer,omitempty"`    // the authority or the CA that signed its certificate
	Enrolment string `json:"enrolment,omitempty"` // the authorities that a server signs with
	Renewal   string `json:"renewal,omitempty"`
}

// HolderKind says how a process comes to its certificates.
type HolderKind string

// The kinds.
const (
	HolderServer   HolderKind = "server"
	HolderMember   HolderKind = "cache_or_worker"
	HolderEnrolled HolderKind = "enrolled_machine"
	HolderByHand   HolderKind = "machine" // whose certificate an operator has made
)

// Holders are processes that hold the same.
type Holders struct {
	Holding
	Kind  HolderKind `json:"kind"`
	Away  bool       `json:"away"` // they do not run, or cannot be reached
	Count int        `json:"count"`
	Names []string   `json:"names"` // the first few
}

// CertificateStatus is what a region's leader knows of certificates.
type CertificateStatus struct {
	Region   string    `json:"region"`
	Holders  []Holders `json:"holders"`
	Expiries []Expiry  `json:"expiries"` // the soonest of each kind, the soonest first
}
