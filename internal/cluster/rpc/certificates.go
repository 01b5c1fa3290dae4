package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TagCertificates is a server's tag in a Feed, and changes with the server's certificates. Every change therefore
// produces a new feed, signed with current certificates, and prompts machines to report their own.
const TagCertificates = "certificates"

// Bounds of a CertificateReport.
const (
	MaxExpiries               = 16
	MaxCertificateReportBytes = 4 << 10
)

// CertificateReport describes the caller's certificates to the leader. Every role sends it, so it also describes the host.
type CertificateReport struct {
	starling.Holding
	Expiries []starling.Expiry `json:"expiries,omitempty"`

	Clock    time.Time `json:"clock,omitzero"`     // the caller's
	Shortage string    `json:"shortage,omitempty"` // a selftest.Shortage
}

// CertificateAdvice is the response to a CertificateReport.
type CertificateAdvice struct {
	Renew bool `json:"renew,omitempty"` // renew now: the servers have a different authority or ca.pem
	Again bool `json:"again,omitempty"` // report again: the leader is new and cannot decide yet
}
