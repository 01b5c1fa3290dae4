package rpc

import (
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Refused reports whether the peer responded with ErrForbidden. It excludes a failed TLS handshake, which is also
// ErrForbidden but may be temporary, as when a clock is wrong.
func Refused(err error) bool {
	return errors.Is(err, starling.ErrForbidden) && !errors.Is(err, starling.ErrUnavailable)
}

// Unavailable returns an error with the text of err that is only ErrUnavailable, so that callers try again.
func Unavailable(err error) error {
	return fmt.Errorf("%w: %s", starling.ErrUnavailable, err.Error())
}
