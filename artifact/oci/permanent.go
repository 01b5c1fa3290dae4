package oci

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"

	"oras.land/oras-go/v2/registry/remote/auth"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// permanentError marks an error that another attempt would repeat.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// permanentRE matches the permanent errors that ORAS and net/http do not export.
var permanentRE = lazyregexp.New(`bearer realm|missing username or password|token request (rejected|body)|` +
	`stopped after \d+ redirects|unsupported protocol scheme|invalid (header field|port)|unsupported protocol version`)

// transient reports whether to retry a request: always, unless its error is known to be permanent.
func transient(err error) bool {
	if status := statusOf(err); status != 0 {
		return !permanentStatus(status)
	}
	if errors.Is(err, errInterrupted) {
		return true
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return !dns.IsNotFound
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // a TLS alert; the others reject the client
		return op.Err.Error() == "tls: internal error" || op.Err.Error() == "tls: bad record MAC"
	}
	_, marked := errors.AsType[permanentError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	permanent := marked || untrusted || lacksTLS(err) || permanentRE().MatchString(err.Error()) ||
		errors.Is(err, errForbiddenAddress) || errors.Is(err, errMismatch) || errors.Is(err, auth.ErrBasicCredentialNotFound)
	return !permanent
}

// permanentStatus reports whether a status rejects the request itself. Load balancers use other 4xx codes for their own failures.
func permanentStatus(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusConflict:
		return false
	case http.StatusUnprocessableEntity, http.StatusUpgradeRequired, http.StatusRequestHeaderFieldsTooLarge, http.StatusUnavailableForLegalReasons:
		return true
	}
	return status >= http.StatusMultipleChoices && status <= http.StatusExpectationFailed
}
