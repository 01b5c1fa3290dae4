package rpc

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TagCertificates is the tag of a server in a Feed that changes with its certificates. So every change makes a new edition,
// signed with certificates in force, and machines know when to report theirs.
const TagCertificates = "certificates"

// Bounds of a CertificateReport.
const (
	MaxExpiries               = 16
	MaxCertificateReportBytes = 4 << 10
)

// CertificateReport tells the leader what the caller holds.
type CertificateReport struct {
	starling.Holding
	Expiries []starling.Expiry `json:"expiries,omitempty"`
}

// CertificateAdvice is its answer.
type CertificateAdvice struct {
	Renew bool `json:"renew,omitempty"` // now: the servers have another authority, or another ca.pem
	Again bool `json:"again,omitempty"` // report once more: the leader is new, and cannot tell yet
}
